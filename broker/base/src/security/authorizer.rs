//! Kafka's `StandardAuthorizer`: super users pass, then any Deny wins, then any Allow.
//!
//! As in Kafka, a node has one authorizer for each of its roles, because its broker and its
//! controller each have their own metadata. Until that metadata is current, only super users pass.
//!
//! A dead-letter topic has no ACLs of its own: see [`ClusterImage::dead_letter_access`].

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use arc_swap::ArcSwapOption;
use controller::Controller;
use metadata::{
    ClusterImage,
    acl::{Acls, Client},
};
use protocol::{
    acl::{Access, Explanation, Operation, Reason, ResourceType},
    bug,
    dead_letter_topic::spelled_source,
};

use super::{Audit, Principal, Resource};
use crate::{config::AuthorizerSettings, runtime::log::info};

/// The name with which Kafka's `authorizeByResourceType` first tries an ordinary authorization.
const ARBITRARY_NAME: &str = "hardcode";

/// Decides whether a principal may perform an operation.
#[derive(Debug)]
pub struct Authorizer {
    /// `None` without `authorizer.class.name`: everything is allowed.
    settings: Option<AuthorizerSettings>,
    source: Source,
    /// A broker's image, which says whose dead letters a topic has.
    topics: ArcSwapOption<ClusterImage>,
    audit: Arc<Audit>,
}

#[derive(Debug)]
enum Source {
    /// The ACLs that the broker has received. Its first image has its own registration, and so
    /// every change from before its start.
    Broker(ArcSwapOption<Acls>),
    /// The controller's image, which at first is the one that it stopped with.
    Controller { controller: Arc<Controller>, is_current: AtomicBool },
}

impl Authorizer {
    /// An authorizer that gets its ACLs from [`Self::publish`].
    pub fn for_broker(settings: Option<AuthorizerSettings>, audit: Arc<Audit>) -> Self {
        Self {
            settings,
            source: Source::Broker(ArcSwapOption::empty()),
            topics: ArcSwapOption::empty(),
            audit,
        }
    }

    /// An authorizer that reads a controller's ACLs, once [`Self::load`] has finished.
    pub fn for_controller(
        settings: Option<AuthorizerSettings>,
        audit: Arc<Audit>,
        controller: Arc<Controller>,
    ) -> Self {
        let is_current = AtomicBool::new(bug!(ControllerServesStoredAcls));
        Self {
            settings,
            source: Source::Controller { controller, is_current },
            topics: ArcSwapOption::empty(),
            audit,
        }
    }

    /// Puts the ACLs of a broker's new image in force.
    pub fn publish(&self, acls: &Arc<Acls>) {
        if let Source::Broker(published) = &self.source {
            published.store(Some(Arc::clone(acls)));
        }
    }

    /// Puts the dead-letter topics of a broker's new image under the ACLs of their sources.
    pub fn publish_topics(&self, image: &Arc<ClusterImage>) {
        self.topics.store(Some(Arc::clone(image)));
    }

    /// Calls `decide` with the access whose ACLs apply, which differs only for a dead-letter topic.
    fn deciding_access<T>(
        &self,
        (operation, of, name): (Operation, ResourceType, &str),
        decide: impl FnOnce(Operation, ResourceType, &str) -> T,
    ) -> T {
        if of != ResourceType::Topic || spelled_source(name).is_none() {
            return decide(operation, of, name);
        }

        let image = match &self.source {
            Source::Broker(_) => self.topics.load_full(),
            Source::Controller { controller, .. } => Some(controller.image()),
        };
        let replaced = image.as_ref().and_then(|image| image.dead_letter_access(operation, name));
        let (operation, of, name) = replaced.unwrap_or((operation, of, name));
        decide(operation, of, name)
    }

    /// Waits until a controller's ACLs are current, and puts them in force.
    pub async fn load(&self) {
        if let Source::Controller { controller, is_current } = &self.source {
            controller.wait_until_current().await;
            is_current.store(true, Ordering::Release);
            info!(acls = controller.image().acls().len(), "controller has loaded the current ACLs");
        }
    }

    /// Whether `authorizer.class.name` is set. If not, everything is allowed.
    pub fn is_enabled(&self) -> bool {
        self.settings.is_some()
    }

    /// Whether decisions are final. Before, everything is denied to all but super users.
    pub fn is_loaded(&self) -> bool {
        !self.is_enabled() || self.with_acls(|_| ()).is_some()
    }

    pub fn is_super_user(&self, principal: &Principal) -> bool {
        self.settings.as_ref().is_some_and(|it| it.super_users.contains(principal.as_str()))
    }

    /// Reads the ACLs in force. `None` until they are loaded.
    pub fn with_acls<T>(&self, read: impl FnOnce(&Acls) -> T) -> Option<T> {
        match &self.source {
            Source::Broker(published) => published.load().as_deref().map(read),
            Source::Controller { controller, is_current } => {
                if !is_current.load(Ordering::Acquire) {
                    // `load` may still be waiting for the previous active controller.
                    controller.is_active().then(|| is_current.store(true, Ordering::Release))?;
                }
                Some(read(controller.image().acls()))
            }
        }
    }

    /// Whether the operation is allowed. A denial goes to the audit log.
    pub fn allows(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let is_allowed = self.may_see(principal, host, operation, resource);
        if !is_allowed {
            self.audit.denied(principal, host, operation, resource);
        }
        is_allowed
    }

    /// Like [`Self::allows`], but without the audit log.
    pub fn may_see(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        self.decide(principal, |settings, acls| {
            let client = Client { principal: principal.as_str(), host };
            let access = (operation, resource.resource_type(), resource.name());
            self.deciding_access(access, |operation, of, name| {
                is_allowed(settings, acls.decide(client, operation, of, name))
            })
        })
    }

    /// Whether the operation is allowed on at least one resource of a type. Not audited.
    pub fn allows_any(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: Operation,
        of: ResourceType,
    ) -> bool {
        self.decide(principal, |settings, acls| {
            let client = Client { principal: principal.as_str(), host };
            is_allowed(settings, acls.decide(client, operation, of, ARBITRARY_NAME))
                || acls.allows_some_resource(client, operation, of)
        })
    }

    fn decide(
        &self,
        principal: &Principal,
        by_acls: impl FnOnce(&AuthorizerSettings, &Acls) -> bool,
    ) -> bool {
        let Some(settings) = &self.settings else { return true };
        self.is_super_user(principal)
            || self.with_acls(|acls| by_acls(settings, acls)).unwrap_or(false)
    }

    /// The bit field of the operations that the principal may perform on a resource (KIP-430).
    pub fn authorized_operations(
        &self,
        principal: &Principal,
        host: IpAddr,
        resource: Resource<'_>,
    ) -> i32 {
        let operations = resource.resource_type().operations().iter();
        operations
            .filter(|operation| self.may_see(principal, host, **operation, resource))
            .fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// The result of an access and its cause. It examines every ACL. `None` until they are loaded.
    pub fn explain(&self, access: Access) -> Option<Explanation> {
        match &self.settings {
            None => Some(Explanation::new(access, true, Reason::NoAuthorizer)),
            Some(settings) if settings.super_users.contains(&access.principal) => {
                Some(Explanation::new(access, true, Reason::SuperUser))
            }
            Some(settings) => self.with_acls(|acls| {
                let asked = (access.operation, access.resource_type, access.resource_name.as_str());
                let deciding = self.deciding_access(asked, |operation, of, name| {
                    Access::new(&access.principal, operation, of, name).with_host(access.host)
                });

                Explanation::from_acls(deciding, acls.iter(), settings.allows_without_acls)
            }),
        }
    }

    /// The result of a principal's own access, without its cause and at the cost of one decision.
    pub fn may_access(&self, principal: &Principal, host: IpAddr, access: &Access) -> bool {
        self.decide(principal, |settings, acls| {
            let client = Client { principal: principal.as_str(), host };
            let asked = (access.operation, access.resource_type, access.resource_name.as_str());
            self.deciding_access(asked, |operation, of, name| {
                is_allowed(settings, acls.decide(client, operation, of, name))
            })
        })
    }
}

fn is_allowed(settings: &AuthorizerSettings, reason: Reason) -> bool {
    reason == Reason::AllowAcl || reason == Reason::NoAclOnResource && settings.allows_without_acls
}

#[cfg(test)]
mod tests {
    use metadata::{ClusterImage, record::AclRecord};
    use protocol::acl::Acl;

    use super::*;

    const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn authorizer(allows_without_acls: bool) -> Authorizer {
        let super_users = ["User:root".to_owned()].into();
        let settings = AuthorizerSettings { super_users, allows_without_acls };
        Authorizer::for_broker(Some(settings), Arc::default())
    }

    fn publish(authorizer: &Authorizer, acls: &[Acl]) {
        let mut image = ClusterImage::default();
        acls.iter().for_each(|acl| image.replay(&AclRecord(acl.clone()).into()));
        authorizer.publish(image.acls());
    }

    fn may_read(authorizer: &Authorizer, user: &str, group: &str) -> bool {
        authorizer.allows(&Principal::user(user), HOST, Operation::Read, Resource::Group(group))
    }

    #[test]
    fn only_super_users_pass_until_the_acls_are_loaded() {
        let authorizer = authorizer(true);
        assert!(!authorizer.is_loaded());
        assert!(may_read(&authorizer, "root", "g") && !may_read(&authorizer, "alice", "g"));
        publish(&authorizer, &[]);
        assert!(authorizer.is_loaded() && may_read(&authorizer, "alice", "g"));
    }

    #[test]
    fn allow_everyone_opens_only_resources_without_any_acl() {
        let authorizer = authorizer(true);
        publish(&authorizer, &[Acl::deny("User:bob", Operation::Delete, ResourceType::Group, "g")]);
        assert!(!may_read(&authorizer, "alice", "g") && may_read(&authorizer, "alice", "h"));
    }

    #[test]
    fn no_deny_stops_a_super_user_and_only_denials_are_counted() {
        let authorizer = authorizer(false);
        publish(&authorizer, &[Acl::deny("User:*", Operation::All, ResourceType::Group, "*")]);
        assert!(may_read(&authorizer, "root", "g") && !may_read(&authorizer, "alice", "g"));
        let alice = Principal::user("alice");
        assert_eq!(authorizer.authorized_operations(&alice, HOST, Resource::Group("g")), 0);
        assert_eq!(authorizer.audit.denials.get(), 1);
    }

    #[test]
    fn any_resource_is_allowed_by_one_acl_or_by_allow_everyone() {
        let write = |user| Acl::allow(user, Operation::Write, ResourceType::Topic, "t");
        for (allows_without_acls, acl, expected) in [
            (false, write("User:a"), true),
            (false, write("User:b"), false),
            (true, write("User:b"), true),
        ] {
            let (authorizer, user) = (authorizer(allows_without_acls), Principal::user("a"));
            publish(&authorizer, &[acl]);
            let allowed = authorizer.allows_any(&user, HOST, Operation::Write, ResourceType::Topic);
            assert_eq!(allowed, expected);
        }
    }
}
