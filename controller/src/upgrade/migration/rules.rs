//! The rule for when a controller with old metadata may vote, and migrate it. Sans-IO.

use std::collections::BTreeSet;

use metadata::{ClusterImage, MetadataVersion};
use protocol::{
    BrokerId,
    api::{
        broker_heartbeat::BrokerHeartbeatRequest, broker_registration::BrokerRegistrationRequest,
    },
};

use crate::upgrade::survey::{Peer, PeerBuild};

/// The releases of the registered brokers, as their requests to this controller have shown them.
/// While no controller is active, a broker tries each in turn.
#[derive(Debug, Default)]
pub(crate) struct BrokerBuilds {
    current: BTreeSet<BrokerId>,
    older: BTreeSet<BrokerId>,
}

impl BrokerBuilds {
    pub(crate) fn record_registration(
        &mut self,
        image: &ClusterImage,
        request: &BrokerRegistrationRequest,
    ) {
        if !image.needs_migration() || image.brokers().get(request.broker_id).is_none() {
            return;
        }

        let is_current = request.features.iter().any(|feature| {
            feature.name == MetadataVersion::FEATURE
                && feature.max_supported_version >= MetadataVersion::CURRENT.level()
        });
        let builds = if is_current { &mut self.current } else { &mut self.older };
        builds.insert(request.broker_id);
    }

    /// Only an older release can have registered in old metadata.
    pub(crate) fn record_heartbeat(
        &mut self,
        image: &ClusterImage,
        request: &BrokerHeartbeatRequest,
    ) {
        let registration = image.brokers().get(request.broker_id);
        let is_registered = registration.is_some_and(|broker| broker.epoch == request.broker_epoch);
        if image.needs_migration() && is_registered {
            self.older.insert(request.broker_id);
        }
    }
}

pub(super) struct Evidence<'a> {
    /// This controller's metadata, which needs a migration.
    pub image: &'a ClusterImage,
    /// The number of voters, which may include this node.
    pub voters: usize,
    pub peers: &'a [Peer],
    pub brokers: &'a BrokerBuilds,
    /// Whether every running node has had the time to show itself.
    pub has_waited: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Wait,
    Proceed,
    /// This node runs an older release.
    Stop {
        node: BrokerId,
    },
}

pub(super) fn assess(evidence: &Evidence<'_>) -> Verdict {
    let Evidence { image, voters, peers, brokers, has_waited } = *evidence;
    let responds =
        |peer: &Peer, condition: fn(&PeerBuild) -> bool| peer.build.as_ref().is_ok_and(condition);

    // This node only lags. A node of the previous release is welcome in that cluster, and an older one
    // stops by itself.
    let is_migrated = |build: &PeerBuild| build.finalized >= MetadataVersion::PREVIOUS.level();
    if peers.iter().any(|peer| responds(peer, is_migrated)) {
        return Verdict::Proceed;
    }

    let older_peer = peers.iter().find(|peer| responds(peer, |build| !build.supports_current()));
    if let Some(node) = older_peer.map(|peer| peer.id).or_else(|| brokers.older.first().copied()) {
        return Verdict::Stop { node };
    }

    // Voters that are down may return with an older release, so they must not be a majority.
    let silent_voters = peers.iter().filter(|peer| peer.is_voter && peer.build.is_err()).count();
    let has_majority = 2 * silent_voters < voters;
    let has_seen_all = silent_voters == 0
        && image.brokers().iter().all(|broker| brokers.current.contains(&broker.id));
    if has_majority && (has_seen_all || has_waited) { Verdict::Proceed } else { Verdict::Wait }
}

#[cfg(test)]
mod tests {
    use metadata::{
        Feature,
        record::{FeatureLevelRecord, RegisterBrokerRecord},
    };
    use protocol::{BrokerEpoch, api::api_versions::SupportedFeatureKey};

    use super::*;

    const BROKER: BrokerId = BrokerId(9);
    const EPOCH: BrokerEpoch = BrokerEpoch(4);

    /// Metadata at level 6, with one broker.
    fn image() -> ClusterImage {
        let mut image = ClusterImage::default();
        image.replay(&FeatureLevelRecord::new(MetadataVersion::FEATURE, 6).into());
        let broker =
            RegisterBrokerRecord { broker_id: BROKER, broker_epoch: EPOCH, ..Default::default() };
        image.replay(&broker.into());
        image
    }

    fn running(id: i32, max_version: i16, finalized: i16) -> Peer {
        let name = MetadataVersion::FEATURE.to_owned();
        let supported = vec![SupportedFeatureKey { name, min_version: 1, max_version }];
        let build = PeerBuild { supported, finalized, holds_upgrade: false, settings: None };
        Peer { id: BrokerId(id), is_voter: true, build: Ok(build) }
    }

    fn upgraded(id: i32) -> Peer {
        running(id, MetadataVersion::CURRENT.level(), 6)
    }

    fn down(id: i32) -> Peer {
        Peer { id: BrokerId(id), is_voter: true, build: Err("connection refused".to_owned()) }
    }

    fn verdict(peers: &[Peer], brokers: &BrokerBuilds, has_waited: bool) -> Verdict {
        assess(&Evidence { image: &image(), voters: peers.len() + 1, peers, brokers, has_waited })
    }

    fn registering(features: Vec<protocol::api::broker_registration::Feature>) -> BrokerBuilds {
        let request =
            BrokerRegistrationRequest { broker_id: BROKER, features, ..Default::default() };
        let mut brokers = BrokerBuilds::default();
        brokers.record_registration(&image(), &request);
        brokers
    }

    fn heartbeating(broker_epoch: BrokerEpoch) -> BrokerBuilds {
        let request =
            BrokerHeartbeatRequest { broker_id: BROKER, broker_epoch, ..Default::default() };
        let mut brokers = BrokerBuilds::default();
        brokers.record_heartbeat(&image(), &request);
        brokers
    }

    #[test]
    fn migration_starts_at_once_only_if_every_node_has_shown_this_release() {
        let (seen, unseen) = (registering(Feature::offered()), BrokerBuilds::default());

        assert_eq!(verdict(&[upgraded(2), upgraded(3)], &seen, false), Verdict::Proceed);
        assert_eq!(verdict(&[upgraded(2), upgraded(3)], &unseen, false), Verdict::Wait);
        assert_eq!(verdict(&[upgraded(2), down(3)], &seen, false), Verdict::Wait);
    }

    #[test]
    fn nodes_that_stay_down_are_left_out_unless_they_are_half_of_the_voters() {
        let unseen = BrokerBuilds::default();

        assert_eq!(verdict(&[], &unseen, true), Verdict::Proceed);
        assert_eq!(verdict(&[upgraded(2), down(3)], &unseen, true), Verdict::Proceed);
        assert_eq!(verdict(&[down(2), down(3)], &unseen, true), Verdict::Wait);
        assert_eq!(verdict(&[upgraded(2), down(3), down(4)], &unseen, true), Verdict::Wait);
    }

    #[test]
    fn any_running_node_of_an_older_release_stops_the_controller() {
        let seen = registering(Feature::offered());
        for max_version in [2, 6, MetadataVersion::PREVIOUS.level()] {
            let peers = [upgraded(2), running(3, max_version, 2)];
            assert_eq!(verdict(&peers, &seen, true), Verdict::Stop { node: BrokerId(3) });
        }

        for older in [registering(Vec::new()), heartbeating(EPOCH)] {
            assert_eq!(verdict(&[], &older, true), Verdict::Stop { node: BROKER });
        }
        assert_eq!(verdict(&[], &heartbeating(BrokerEpoch(5)), true), Verdict::Proceed);
    }

    #[test]
    fn controller_that_lags_behind_a_migrated_cluster_catches_up() {
        let previous = MetadataVersion::PREVIOUS.level();
        let peers = [running(2, 6, 6), running(3, previous, previous)];

        assert_eq!(verdict(&peers, &heartbeating(EPOCH), false), Verdict::Proceed);
    }
}
