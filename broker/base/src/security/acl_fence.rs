//! Keeps a node without an authorizer from serving a cluster that has ACLs.
//!
//! Such a node does not start. If the first ACL arrives while it runs, its controller refuses
//! administration at once, and its broker withdraws once another broker can take over.

use std::sync::atomic::{AtomicBool, Ordering};

use metadata::{BrokerRegistration, ClusterImage};

use crate::{
    config::{BrokerConfig, ConfigError},
    runtime::log::{error, info},
};

/// The feature in the registration of a broker that serves a cluster with ACLs.
pub const FEATURE: &str = "ottla.acls";

/// Why a node refuses to serve, with both remedies.
pub const REASON: &str = "the cluster has ACLs, which this node would ignore; set \
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer and super.users \
    as on the other nodes, or ottla.acls.ignore=true to allow everything";

/// Whether a node may serve a cluster that has ACLs.
pub fn serves_with_acls(config: &BrokerConfig) -> bool {
    config.authorizer.is_some() || config.may_ignore_acls
}

/// Whether a node would ignore the ACLs of `image`, although no key allows that.
pub fn would_ignore(config: &BrokerConfig, image: &ClusterImage) -> bool {
    !serves_with_acls(config) && !image.acls().is_empty()
}

/// Checks the metadata of a node that is starting.
///
/// # Errors
/// If the node would ignore its ACLs.
pub fn check_start(config: &BrokerConfig, image: &ClusterImage) -> Result<(), ConfigError> {
    match would_ignore(config, image) {
        true => Err(ConfigError::Rule(REASON.to_owned())),
        false => Ok(()),
    }
}

/// Whether a running broker has withdrawn: it asks to be fenced, and refuses its clients.
#[derive(Debug, Default)]
pub struct AclFence {
    /// Whether the last image had ACLs that the broker ignores.
    is_ignoring: AtomicBool,
    is_withdrawn: AtomicBool,
}

impl AclFence {
    pub fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Ordering::Acquire)
    }

    /// Takes a broker's next image. A broker that has withdrawn stays so while there are ACLs:
    /// otherwise a restart of the others would open every topic.
    pub fn update(&self, config: &BrokerConfig, image: &ClusterImage) {
        let is_ignoring = would_ignore(config, image);
        let was_ignoring = self.is_ignoring.swap(is_ignoring, Ordering::Relaxed);
        let was_withdrawn = self.is_withdrawn();

        let withdraws = is_ignoring && (was_withdrawn || image.brokers().iter().any(can_take_over));
        self.is_withdrawn.store(withdraws, Ordering::Release);

        if withdraws && !was_withdrawn {
            error!("refusing clients, and asking to be fenced: {REASON}");
        } else if is_ignoring && !was_ignoring {
            error!("serving only until a broker with an authorizer does: {REASON}");
        } else if was_withdrawn && !withdraws {
            info!("the cluster has no ACLs any more; serving clients again");
        }
    }
}

fn can_take_over(broker: &BrokerRegistration) -> bool {
    broker.is_active() && broker.features.iter().any(|feature| feature.name == FEATURE)
}

#[cfg(test)]
mod tests {
    use metadata::record::{
        AclRecord, BrokerFeature, BrokerRegistrationChangeRecord, RegisterBrokerRecord,
        RemoveAclRecord,
    };
    use protocol::{
        BrokerEpoch, BrokerId,
        acl::{Acl, Operation, ResourceType},
    };

    use super::*;
    use crate::config::Sources;

    fn config(sets: &[&str]) -> BrokerConfig {
        let sets = sets.iter().map(ToString::to_string).collect();
        BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config
    }

    fn acl() -> Acl {
        Acl::deny("User:bob", Operation::All, ResourceType::Topic, "t")
    }

    fn register(image: &mut ClusterImage, id: i32, feature: &str) {
        let features = vec![BrokerFeature { name: feature.to_owned(), ..Default::default() }];
        let (broker_id, broker_epoch) = (BrokerId(id), BrokerEpoch(id.into()));
        let record =
            RegisterBrokerRecord { broker_id, broker_epoch, features, ..Default::default() };
        image.replay(&record.into());
        set_fenced(image, id, false);
    }

    fn set_fenced(image: &mut ClusterImage, id: i32, fenced: bool) {
        let change = BrokerRegistrationChangeRecord {
            broker_id: BrokerId(id),
            broker_epoch: BrokerEpoch(id.into()),
            fenced: Some(fenced),
            ..Default::default()
        };
        image.replay(&change.into());
    }

    #[test]
    fn start_with_acls_needs_an_authorizer_or_the_key() {
        let mut image = ClusterImage::default();
        check_start(&config(&[]), &image).unwrap();

        image.replay(&AclRecord(acl()).into());
        let error = check_start(&config(&[]), &image).unwrap_err().to_string();

        // Both remedies work as the message spells them.
        let remedies: Vec<_> = error.split(' ').filter(|word| word.contains('=')).collect();
        assert_eq!(remedies.len(), 2, "{error}");
        for remedy in remedies {
            check_start(&config(&[remedy]), &image).unwrap();
        }
    }

    #[test]
    fn broker_withdraws_once_another_can_serve_and_returns_only_without_acls() {
        let (config, fence, mut image) =
            (config(&[]), AclFence::default(), ClusterImage::default());
        let is_withdrawn = |image: &ClusterImage| {
            fence.update(&config, image);
            fence.is_withdrawn()
        };

        register(&mut image, 2, "other");
        image.replay(&AclRecord(acl()).into());
        assert!(!is_withdrawn(&image));

        register(&mut image, 3, FEATURE);
        assert!(is_withdrawn(&image));
        set_fenced(&mut image, 3, true);
        assert!(is_withdrawn(&image));

        image.replay(&RemoveAclRecord(acl()).into());
        assert!(!is_withdrawn(&image));
    }
}
