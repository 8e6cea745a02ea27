//! When a newer quorum generation takes over from the current one.
//!
//! A generation's number proves only that somebody has run `ottla recover`, perhaps on a spare machine
//! while the quorum was healthy. So the brokers decide, and the controllers follow their decision:
//!
//! - A broker joins a newer generation only while its own has neither an active controller nor a running
//!   majority: [`judge_offer`].
//! - A controller yields only once one of its own brokers has joined one: [`ClusterImage::confirms_move`],
//!   or [`Rivals::majority_has_left`] where it cannot ask them.
//!
//! While a quorum is active and reachable, no broker takes the first step, so no controller takes the
//! second. After a real recovery the brokers take the first step, and never return.

use std::{collections::BTreeSet, time::Duration};

use protocol::{BrokerId, DirectoryId, Uuid};

use crate::{
    BrokerRegistration, ClusterImage,
    record::{BrokerEndpoint, QuorumGeneration},
};

/// The most newer generations that a controller tracks.
const RIVALS_MAX: usize = 8;

/// A newer generation is forgotten once no node has announced it for this long.
const RIVAL_SILENCE_MAX: Duration = Duration::from_secs(30);

protocol::wire_struct! {
    /// A broker that has joined the generation of a disaster recovery.
    JoinedBroker {
        broker_id: BrokerId { 0.. },
        log_dirs: Vec<DirectoryId> { 0.. },
        /// Its advertised listeners.
        endpoints: Vec<BrokerEndpoint> { 0.. },
    }
}

impl JoinedBroker {
    fn has_disk_of(&self, registered: &BrokerRegistration) -> bool {
        self.broker_id == registered.id
            && self.log_dirs.iter().any(|dir| registered.log_dirs.contains(dir))
    }

    fn has_address_of(&self, registered: &BrokerRegistration) -> bool {
        self.endpoints.iter().any(|endpoint| registered.endpoints.contains(endpoint))
    }
}

impl ClusterImage {
    /// The brokers that have registered since the recovery that started this generation.
    #[must_use]
    pub fn joined_brokers(&self) -> Vec<JoinedBroker> {
        if !self.generation().is_recovered() {
            return Vec::new();
        }

        // A recovery clears the incarnation ids.
        let registered = self.brokers().iter().filter(|broker| broker.incarnation_id != Uuid::ZERO);
        registered
            .map(|broker| JoinedBroker {
                broker_id: broker.id,
                log_dirs: broker.log_dirs.clone(),
                endpoints: broker.endpoints.clone(),
            })
            .collect()
    }

    /// Whether the node at the registered address of broker `asked`, which has joined a newer
    /// generation and describes itself as `responder`, is that broker.
    ///
    /// A spare node with the broker's id has other disks, and a copy of its disks has another address.
    /// A broker that is still starting gives no description, and is asked again.
    #[must_use]
    pub fn confirms_move(&self, asked: BrokerId, responder: Option<&JoinedBroker>) -> bool {
        let registered = self.brokers().get(asked);
        registered.zip(responder).is_some_and(|(broker, joined)| joined.has_disk_of(broker))
    }
}

/// The newer generations that other nodes have announced to a controller. Times count from any fixed
/// instant.
#[derive(Debug, Default)]
pub struct Rivals {
    rivals: Vec<Rival>,
}

#[derive(Debug)]
struct Rival {
    generation: QuorumGeneration,
    announced_at: Duration,
    /// The registered brokers that are said to have joined it, with their disks and addresses.
    claimed: BTreeSet<BrokerId>,
    /// Since when a majority of the brokers seems to have left for it.
    majority_since: Option<Duration>,
}

impl Rivals {
    /// Records the announcement of a newer generation, and of brokers that have joined it.
    pub fn record(
        &mut self,
        image: &ClusterImage,
        generation: QuorumGeneration,
        joined: &[JoinedBroker],
        now: Duration,
    ) {
        let is_registered = |joined: &&JoinedBroker| {
            let registered = image.brokers().get(joined.broker_id);
            registered
                .is_some_and(|broker| joined.has_disk_of(broker) && joined.has_address_of(broker))
        };
        let claimed = joined.iter().filter(is_registered).map(|joined| joined.broker_id);

        self.expire(now);
        if let Some(rival) = self.rivals.iter_mut().find(|rival| rival.generation == generation) {
            rival.announced_at = now;
            rival.claimed.extend(claimed);
        } else if self.rivals.len() < RIVALS_MAX {
            let claimed = claimed.collect();
            self.rivals.push(Rival {
                generation,
                announced_at: now,
                claimed,
                majority_since: None,
            });
        }
    }

    /// Forgets the generations that are no longer announced.
    pub fn expire(&mut self, now: Duration) {
        self.rivals.retain(|rival| now.saturating_sub(rival.announced_at) < RIVAL_SILENCE_MAX);
    }

    /// Whether no newer generation is announced.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rivals.is_empty()
    }

    /// The generation that an active controller yields to on the word of others, because it lacks the
    /// credentials or a route to ask its brokers. `following` has the brokers that it still leads.
    ///
    /// The word may come from copies of the brokers' disks. It therefore counts only if a majority of the
    /// brokers is claimed, and has been away for `session_timeout`. A quorum without any broker causes no
    /// second history of writes, so it need not yield.
    pub fn majority_has_left(
        &mut self,
        image: &ClusterImage,
        following: &BTreeSet<BrokerId>,
        session_timeout: Duration,
        now: Duration,
    ) -> Option<QuorumGeneration> {
        let registered = image.brokers().iter().len();
        for rival in &mut self.rivals {
            let left = rival.claimed.difference(following).count();
            if following.is_empty() || left <= registered / 2 {
                rival.majority_since = None;
                continue;
            }

            let since = *rival.majority_since.get_or_insert(now);
            if now.saturating_sub(since) >= session_timeout {
                return Some(rival.generation);
            }
        }
        None
    }
}

/// The state of a controller of the broker's cluster, as it has just responded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ControllerState {
    /// The generation of its log.
    pub generation: QuorumGeneration,
    /// Whether it is the active controller of that generation.
    pub is_active: bool,
    /// Whether it has applied any metadata. An empty controller reports generation 0.
    pub has_metadata: bool,
}

/// A broker's decision about a newer generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfferVerdict {
    /// The broker joins it.
    Join,
    /// No controller is active, but an election may be in progress.
    Wait,
    /// The quorum of this other generation works, so the offered one replaces nothing.
    Refuse(QuorumGeneration),
}

/// Decides whether a broker of generation `own` joins the newer generation `offered`.
///
/// `controllers` has an entry for each address of a controller that the broker knows, which is `None`
/// without a response. `has_waited` is whether every verdict for a session timeout has been to wait.
#[must_use]
pub fn judge_offer(
    own: QuorumGeneration,
    offered: QuorumGeneration,
    controllers: &[Option<ControllerState>],
    has_waited: bool,
) -> OfferVerdict {
    let states = || controllers.iter().flatten();
    let mut active = states().filter(|state| state.is_active).map(|state| state.generation);
    if active.clone().any(|generation| generation == own) {
        return OfferVerdict::Refuse(own);
    }

    // No other quorum can then be elected, so a new broker of a recovered cluster need not wait.
    let in_offered = states().filter(|state| state.generation == offered).count();
    if in_offered > controllers.len() / 2 {
        return OfferVerdict::Join;
    }

    // These can elect a leader, or have one whose address leads this broker to the wrong node.
    let in_own = states().filter(|state| state.generation == own && state.has_metadata).count();
    if in_own > controllers.len() / 2 {
        return OfferVerdict::Refuse(own);
    }

    // A new broker has generation 0, although its cluster may have been recovered before the drill.
    let is_alternative = |generation: &QuorumGeneration| {
        *generation != offered && generation.supersedes(own) && !generation.supersedes(offered)
    };
    match active.find(is_alternative) {
        Some(alternative) => OfferVerdict::Refuse(alternative),
        None if has_waited => OfferVerdict::Join,
        None => OfferVerdict::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        generation::NewGeneration,
        test_cluster::{TestCluster, brokers},
    };

    const SESSION: Duration = Duration::from_secs(9);

    fn generation(number: i32, id: u8) -> QuorumGeneration {
        QuorumGeneration { number, id: Uuid([id; 16]) }
    }

    #[expect(clippy::unnecessary_wraps, reason = "`None` is a controller without a response")]
    fn state(generation: QuorumGeneration, is_active: bool) -> Option<ControllerState> {
        Some(ControllerState { generation, is_active, has_metadata: true })
    }

    /// The image of three brokers, and those of them that have registered after a recovery.
    fn recovered(ids: &[i32]) -> (ClusterImage, Vec<JoinedBroker>) {
        let mut cluster = TestCluster::with_brokers(3);
        let before = cluster.image.clone();

        let new = NewGeneration { generation: generation(1, 1), ..NewGeneration::default() };
        cluster.image = before.start_generation(&new).unwrap();
        for id in ids {
            cluster.join(*id);
        }
        (before, cluster.image.joined_brokers())
    }

    /// Whether the controller yields, if the claims and the following brokers last for a session timeout.
    fn yields(image: &ClusterImage, joined: &[JoinedBroker], following: &[i32]) -> bool {
        let following = brokers(following).into_iter().collect();
        let mut rivals = Rivals::default();
        rivals.record(image, generation(1, 1), joined, Duration::ZERO);

        assert_eq!(rivals.majority_has_left(image, &following, SESSION, Duration::ZERO), None);
        rivals.majority_has_left(image, &following, SESSION, SESSION).is_some()
    }

    #[test]
    fn only_brokers_that_registered_after_the_recovery_have_joined() {
        let (before, joined) = recovered(&[2]);

        assert!(before.joined_brokers().is_empty());
        assert_eq!(joined.iter().map(|joined| joined.broker_id).collect::<Vec<_>>(), brokers(&[2]));
    }

    #[test]
    fn responder_confirms_a_move_only_with_the_brokers_id_and_disk() {
        let (image, joined) = recovered(&[1]);
        let spare = JoinedBroker { log_dirs: vec![Uuid([250; 16])], ..joined[0].clone() };

        assert!(image.confirms_move(BrokerId(1), Some(&joined[0])));
        assert!(!image.confirms_move(BrokerId(1), None));
        assert!(!image.confirms_move(BrokerId(1), Some(&spare)));
        assert!(!image.confirms_move(BrokerId(2), Some(&joined[0])));
        assert!(!image.confirms_move(BrokerId(9), None));
    }

    #[test]
    fn claims_count_only_for_an_absent_majority_with_a_straggler() {
        let (image, joined) = recovered(&[1, 2]);

        assert!(yields(&image, &joined, &[3]));
        assert!(!yields(&image, &joined[..1], &[3]), "a copy of one broker, which is down");
        assert!(!yields(&image, &joined, &[2, 3]), "one of the originals is still here");
        assert!(!yields(&image, &joined, &[]), "all brokers are restarting");
    }

    #[test]
    fn claims_for_other_disks_or_addresses_do_not_count() {
        let (image, joined) = recovered(&[1, 2]);
        let mut other_disk = joined.clone();
        other_disk[0].log_dirs = vec![Uuid([250; 16])];
        let mut other_address = joined;
        other_address[0].endpoints[0].host = "spare".to_owned();

        assert!(!yields(&image, &other_disk, &[3]));
        assert!(!yields(&image, &other_address, &[3]));
    }

    #[test]
    fn returning_broker_restarts_the_wait_and_silence_ends_the_claims() {
        let (image, joined) = recovered(&[1, 2]);
        let mut rivals = Rivals::default();
        // Each broker speaks for itself.
        for broker in joined.chunks(1) {
            rivals.record(&image, generation(1, 1), broker, Duration::ZERO);
        }

        let mut verdict = |following: &[i32], sessions: u32| {
            let following = brokers(following).into_iter().collect();
            rivals.majority_has_left(&image, &following, SESSION, sessions * SESSION)
        };
        assert_eq!(verdict(&[3], 0), None);
        assert_eq!(verdict(&[1, 3], 1), None);
        assert_eq!(verdict(&[3], 2), None);
        assert_eq!(verdict(&[3], 3), Some(generation(1, 1)));

        rivals.expire(RIVAL_SILENCE_MAX);
        assert!(rivals.is_empty());
    }

    #[test]
    fn broker_joins_only_while_its_own_generation_has_no_active_controller() {
        let own = QuorumGeneration::default();
        let offered = generation(1, 1);

        let healthy = [state(own, true), state(own, false), state(offered, true)];
        assert_eq!(judge_offer(own, offered, &healthy, true), OfferVerdict::Refuse(own));

        let electing = [None, state(own, false), state(offered, true)];
        assert_eq!(judge_offer(own, offered, &electing, false), OfferVerdict::Wait);
        assert_eq!(judge_offer(own, offered, &electing, true), OfferVerdict::Join);

        let replaced = [None, state(offered, false), state(offered, true)];
        assert_eq!(judge_offer(own, offered, &replaced, false), OfferVerdict::Join);
        assert_eq!(judge_offer(own, offered, &replaced[..2], false), OfferVerdict::Wait);
    }

    #[test]
    fn running_majority_rules_an_offer_out_unless_it_is_empty() {
        let own = QuorumGeneration::default();
        let offered = generation(1, 1);

        let standbys = [state(offered, true), state(own, false), state(own, false)];
        assert_eq!(judge_offer(own, offered, &standbys, true), OfferVerdict::Refuse(own));

        let empty =
            Some(ControllerState { generation: own, is_active: false, has_metadata: false });
        let wiped = [state(offered, true), empty, empty];
        assert_eq!(judge_offer(own, offered, &wiped, true), OfferVerdict::Join);
    }

    #[test]
    fn new_broker_of_a_recovered_cluster_refuses_a_drill() {
        let own = QuorumGeneration::default();
        let production = generation(1, 1);

        for drill in [generation(1, 2), generation(2, 2)] {
            let controllers =
                [state(production, true), state(production, false), state(drill, true)];
            let verdict = |offered| judge_offer(own, offered, &controllers, true);
            assert_eq!(verdict(drill), OfferVerdict::Refuse(production));
            assert_eq!(verdict(production), OfferVerdict::Join);
        }
    }
}
