//! A global view of the cluster: partition leaders, ISRs and the active controller.
//!
//! The view follows the metadata that controllers apply, so it is ahead of every client. It only
//! records events and forwards them to the observer, which checks them.

mod progress;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use broker::witness::{Event, ReplicaId, Witness};
use controller::{Milestone, Vow};
use metadata::{ClusterImage, MetadataRecord};
use protocol::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, TopicPartition};

use progress::{Progress, Replica};

/// The current state of the cluster, for scenarios and faults that target a role. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Cast {
    roles: Arc<Mutex<Roles>>,
}

/// Records the events of one process in the view, and forwards them to the observer.
#[derive(Debug)]
struct Usher {
    cast: Cast,
    observer: Arc<dyn Witness>,
}

#[derive(Debug, Default)]
struct Roles {
    /// The latest image that any controller has applied.
    image: ClusterImage,
    applied: u64,
    /// The active controller of the highest term.
    active: Option<(u64, BrokerId)>,
    progress: Progress,
    /// The number of votes that each controller has cast.
    votes: BTreeMap<BrokerId, u64>,
}

impl Cast {
    /// Wraps the observer of one process, so that its events update this view first.
    #[must_use]
    pub fn before(&self, observer: Arc<dyn Witness>) -> Arc<dyn Witness> {
        Arc::new(Usher { cast: self.clone(), observer })
    }

    /// The latest image that any controller has applied.
    #[must_use]
    pub fn image(&self) -> ClusterImage {
        self.roles().image.clone()
    }

    /// The active controller of the highest term so far.
    #[must_use]
    pub fn active_controller(&self) -> Option<BrokerId> {
        self.roles().active.map(|(_, node)| node)
    }

    /// The number of votes that a controller has cast.
    #[must_use]
    pub fn votes_of(&self, node: BrokerId) -> u64 {
        self.roles().votes.get(&node).copied().unwrap_or_default()
    }

    /// Whether a controller's log has entries that it has not applied.
    #[must_use]
    pub fn is_undecided(&self, controller: BrokerId) -> bool {
        let progress = &self.roles().progress;
        let end = progress.log_ends.get(&controller).copied().unwrap_or_default();
        progress.applied.get(&controller).is_some_and(|applied| applied + 1 < end)
    }

    /// The leader of a partition.
    #[must_use]
    pub fn leader_of(&self, partition: &TopicPartition) -> Option<BrokerId> {
        self.partition(partition, |partition| partition.leader).flatten()
    }

    /// The leader epoch of a partition.
    #[must_use]
    pub fn leader_epoch_of(&self, partition: &TopicPartition) -> Option<LeaderEpoch> {
        self.partition(partition, |partition| partition.leader_epoch)
    }

    /// The ISR of a partition.
    #[must_use]
    pub fn isr_of(&self, partition: &TopicPartition) -> BTreeSet<BrokerId> {
        let isr = self.partition(partition, |partition| partition.isr.iter().copied().collect());
        isr.unwrap_or_default()
    }

    /// The leader of every partition. A broker appears once for each partition that it leads.
    #[must_use]
    pub fn leaders(&self) -> Vec<BrokerId> {
        let image = self.image();
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        partitions.filter_map(|(_, partition)| partition.leader).collect()
    }

    /// The leader and its successor for every partition that can fail over. The successor is the
    /// first other replica that is in the ISR.
    #[must_use]
    pub fn successions(&self) -> Vec<(BrokerId, BrokerId)> {
        let succession = |partition: &metadata::Partition| {
            let leader = partition.leader?;
            let may_lead =
                |replica: &&BrokerId| **replica != leader && partition.isr.contains(replica);
            Some((leader, *partition.replicas.iter().find(may_lead)?))
        };
        let image = self.image();
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        partitions.filter_map(|(_, partition)| succession(partition)).collect()
    }

    /// The replicas that are outside their partition's ISR, and may be about to join it.
    #[must_use]
    pub fn stragglers(&self) -> Vec<BrokerId> {
        let image = self.image();
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        let out_of_sync = partitions.flat_map(|(_, partition)| {
            partition.replicas.iter().filter(|replica| !partition.isr.contains(replica))
        });
        out_of_sync.copied().collect()
    }

    /// Whether a broker can lose its data safely: it is in no ISR or ELR, and is not the last known
    /// leader of any partition.
    #[must_use]
    pub fn is_dispensable(&self, broker: BrokerId) -> bool {
        let image = self.image();
        let mut partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        partitions.all(|(_, partition)| {
            let mut wanted =
                partition.isr.iter().chain(&partition.elr).chain(partition.last_known_elr.first());
            wanted.all(|wanted| *wanted != broker)
        })
    }

    /// Whether no partition is under-replicated.
    #[must_use]
    pub fn is_fully_replicated(&self) -> bool {
        let image = self.image();
        let mut partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        partitions.all(|(_, partition)| partition.isr.len() == partition.replicas.len())
    }

    /// The broker epoch of an active broker.
    #[must_use]
    pub fn registration_in_service(&self, broker: BrokerId) -> Option<BrokerEpoch> {
        let roles = self.roles();
        let registered = roles.image.brokers().get(broker)?;
        registered.is_active().then_some(registered.epoch)
    }

    /// The highest index of the metadata log that any controller has applied.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.roles().applied
    }

    /// The last index that a controller has applied.
    #[must_use]
    pub fn applied_by(&self, controller: BrokerId) -> u64 {
        self.roles().progress.applied.get(&controller).copied().unwrap_or_default()
    }

    /// The index of the last image that a controller restored, at startup or from the leader's
    /// snapshot.
    #[must_use]
    pub fn restored_by(&self, controller: BrokerId) -> u64 {
        self.roles().progress.restored.get(&controller).copied().unwrap_or_default()
    }

    /// Whether a broker has published the metadata up to `index`.
    #[must_use]
    pub fn has_published(&self, broker: BrokerId, index: u64) -> bool {
        let published = self.roles().progress.published.get(&broker).copied();
        published.and_then(|published| u64::try_from(published).ok()) >= Some(index)
    }

    /// The offset up to which every ISR member has synced a partition.
    #[must_use]
    pub fn synced_end_of(&self, partition: &TopicPartition) -> Offset {
        let synced = self.isr_of(partition).into_iter().map(|broker| {
            self.replica(partition, broker, |replica| replica.synced_end).unwrap_or_default()
        });
        synced.min().unwrap_or_default()
    }

    /// Whether a replica's high watermark has reached its log end offset.
    #[must_use]
    pub fn is_committed_on(&self, partition: &TopicPartition, broker: BrokerId) -> bool {
        self.replica(partition, broker, Replica::is_committed).unwrap_or_default()
    }

    /// The ISR that a leader has proposed. Empty once the leader has received a new partition
    /// state.
    #[must_use]
    pub fn isr_proposed_by(
        &self,
        leader: BrokerId,
        partition: &TopicPartition,
    ) -> BTreeSet<BrokerId> {
        self.replica(partition, leader, |replica| replica.proposed_isr.clone()).unwrap_or_default()
    }

    /// A leader with a pending proposal to add `broker` to the ISR, if there is one.
    #[must_use]
    pub fn proposer_of(&self, broker: BrokerId) -> Option<BrokerId> {
        let roles = self.roles();
        let asks = |(id, replica): &(&ReplicaId, &Replica)| {
            let decided = roles.image.topics().partition(id.topic, id.partition);
            let is_open = decided.is_some_and(|decided| {
                decided.leader == Some(id.broker) && !decided.isr.contains(&broker)
            });
            is_open && replica.proposed_isr.contains(&broker)
        };
        roles.progress.replicas.iter().find(asks).map(|(id, _)| id.broker)
    }

    fn replica<R>(
        &self,
        of: &TopicPartition,
        broker: BrokerId,
        read: impl FnOnce(&Replica) -> R,
    ) -> Option<R> {
        let roles = self.roles();
        let topic = roles.image.topics().get(of.topic.as_str())?.id;
        let id = ReplicaId { topic, partition: of.partition, broker };
        roles.progress.replicas.get(&id).map(read)
    }

    fn partition<R>(
        &self,
        at: &TopicPartition,
        read: impl FnOnce(&metadata::Partition) -> R,
    ) -> Option<R> {
        let roles = self.roles();
        let topic = roles.image.topics().get(at.topic.as_str())?;
        topic.partition(at.partition).map(read)
    }

    fn see(&self, index: u64, image: &ClusterImage) {
        let mut roles = self.roles();
        if index > roles.applied {
            roles.applied = index;
            roles.image = image.clone();
        }
    }

    fn roles(&self) -> MutexGuard<'_, Roles> {
        self.roles.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl controller::Witness for Usher {
    fn applied(
        &self,
        node: BrokerId,
        term: u64,
        index: u64,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) {
        self.cast.see(index, image);
        self.cast.roles().progress.applied.insert(node, index);
        self.observer.applied(node, term, index, records, image);
    }

    fn restored(&self, node: BrokerId, term: u64, index: u64, image: &ClusterImage) {
        self.cast.see(index, image);
        {
            let progress = &mut self.cast.roles().progress;
            progress.applied.insert(node, index);
            progress.restored.insert(node, index);
        }
        self.observer.restored(node, term, index, image);
    }

    fn vowed(&self, node: BrokerId, vow: Vow) {
        match vow {
            Vow::Vote { .. } => *self.cast.roles().votes.entry(node).or_default() += 1,
            Vow::LogEnd { end, .. } => {
                self.cast.roles().progress.log_ends.insert(node, end);
            }
        }
        self.observer.vowed(node, vow);
    }

    fn remembered(&self, node: BrokerId, vows: &[Vow]) {
        self.observer.remembered(node, vows);
    }

    fn reached(&self, node: BrokerId, milestone: Milestone, index: u64) {
        self.observer.reached(node, milestone, index);
    }

    fn acknowledged(&self, node: BrokerId, after: i64) {
        self.observer.acknowledged(node, after);
    }

    fn active(&self, node: BrokerId, term: u64) {
        {
            let mut roles = self.cast.roles();
            if roles.active.is_none_or(|(known, _)| term >= known) {
                roles.active = Some((term, node));
            }
        }
        self.observer.active(node, term);
    }
}

impl Witness for Usher {
    fn saw(&self, replica: ReplicaId, event: &Event<'_>) {
        self.cast.roles().progress.saw(replica, event);
        self.observer.saw(replica, event);
    }

    fn published(&self, broker: BrokerId, index: i64, image: &ClusterImage) {
        self.cast.roles().progress.published.insert(broker, index);
        self.observer.published(broker, index, image);
    }
}
