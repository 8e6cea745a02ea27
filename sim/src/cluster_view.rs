//! A global view of the cluster: partition leaders, ISRs and the active controller.
//!
//! The view follows the metadata that controllers apply, so it is ahead of every client. It only
//! records events and forwards them to the observer, which checks them.

mod progress;
mod quorum_outages;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, MutexGuard},
};

use broker::observer::{Event, Observer, ReplicaId, TrashEvent};
use controller::{HardState, Milestone};
use metadata::{ClusterImage, MetadataRecord};
use protocol::{
    BrokerEpoch, BrokerId, LeaderEpoch, Offset, TopicPartition, sometimes, sync::Mutex,
};

use crate::{
    cpu,
    journal::{self, Change},
    trace::now,
};
use progress::{Progress, Replica};
use quorum_outages::QuorumOutages;

/// The current state of the cluster, for scenarios and faults that target a role. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterView {
    state: Arc<Mutex<ViewState>>,
}

/// Records the events of one process in the view, and forwards them to the observer.
#[derive(Debug)]
struct ViewRecorder {
    view: ClusterView,
    observer: Arc<dyn Observer>,
}

#[derive(Debug, Default)]
struct ViewState {
    /// The latest image that any controller has applied.
    image: ClusterImage,
    applied: u64,
    /// The active controller of the highest term.
    active: Option<(u64, BrokerId)>,
    progress: Progress,
    /// The number of votes that each controller has cast.
    votes: BTreeMap<BrokerId, u64>,
    /// The first controller that got a vote in each term.
    first_candidates: BTreeMap<u64, BrokerId>,
    /// The latest membership entry that any controller has applied: its index and voters.
    voters: (u64, BTreeSet<BrokerId>),
    /// The voters of the last membership entry that each controller has appended.
    voters_in_log: BTreeMap<BrokerId, BTreeSet<BrokerId>>,
    quorum_outages: QuorumOutages,
}

impl ClusterView {
    /// Wraps the observer of one process, so that its events update this view first.
    #[must_use]
    pub(crate) fn wrap_observer(&self, observer: Arc<dyn Observer>) -> Arc<dyn Observer> {
        Arc::new(ViewRecorder { view: self.clone(), observer })
    }

    /// Forgets everything, because the metadata log of the stopped cluster is back at an earlier entry.
    pub(crate) fn reset(&self) {
        *self.state() = ViewState::default();
    }

    /// The latest image that any controller has applied.
    #[must_use]
    pub(crate) fn image(&self) -> ClusterImage {
        self.state().image.clone()
    }

    /// The active controller of the highest term so far.
    #[must_use]
    pub(crate) fn active_controller(&self) -> Option<BrokerId> {
        self.state().active.map(|(_, node)| node)
    }

    /// The voters of the latest membership entry that any controller has applied.
    #[must_use]
    pub(crate) fn voters(&self) -> BTreeSet<BrokerId> {
        self.state().voters.1.clone()
    }

    /// The voters of the last membership entry that a controller has appended, committed or not.
    /// [`Self::voters`] if it has appended none.
    #[must_use]
    pub(crate) fn voters_in_log_of(&self, controller: BrokerId) -> BTreeSet<BrokerId> {
        let state = self.state();
        state.voters_in_log.get(&controller).unwrap_or(&state.voters.1).clone()
    }

    /// The number of votes that a controller has cast.
    #[must_use]
    pub(crate) fn votes_of(&self, node: BrokerId) -> u64 {
        self.state().votes.get(&node).copied().unwrap_or_default()
    }

    /// Whether a controller's log has entries that it has not applied.
    #[must_use]
    pub(crate) fn has_unapplied_entries(&self, controller: BrokerId) -> bool {
        let progress = &self.state().progress;
        let end = progress.log_ends.get(&controller).copied().unwrap_or_default();
        progress.applied.get(&controller).is_some_and(|applied| applied + 1 < end)
    }

    /// All partitions, in the order of their names.
    pub(crate) fn partitions(&self) -> Vec<(TopicPartition, metadata::Partition)> {
        let image = self.image();
        let partitions = image.topics().iter().flat_map(|topic| {
            topic.partitions().map(|(index, partition)| {
                let at = TopicPartition { topic: topic.name.clone(), partition: index };
                (at, partition.clone())
            })
        });
        partitions.collect()
    }

    /// The leader of a partition.
    #[must_use]
    pub(crate) fn leader_of(&self, partition: &TopicPartition) -> Option<BrokerId> {
        self.partition(partition, |partition| partition.leader).flatten()
    }

    /// The leader epoch of a partition.
    #[must_use]
    pub(crate) fn leader_epoch_of(&self, partition: &TopicPartition) -> Option<LeaderEpoch> {
        self.partition(partition, |partition| partition.leader_epoch)
    }

    /// The ISR of a partition.
    #[must_use]
    pub(crate) fn isr_of(&self, partition: &TopicPartition) -> BTreeSet<BrokerId> {
        let isr = self.partition(partition, |partition| partition.isr.iter().copied().collect());
        isr.unwrap_or_default()
    }

    /// The leader of every partition. A broker appears once for each partition that it leads.
    #[must_use]
    pub(crate) fn leaders(&self) -> Vec<BrokerId> {
        let image = self.image();
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        partitions.filter_map(|(_, partition)| partition.leader).collect()
    }

    /// The leader and its successor for every partition that can fail over. The successor is the
    /// first other replica that is in the ISR.
    #[must_use]
    pub(crate) fn successions(&self) -> Vec<(BrokerId, BrokerId)> {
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
    pub(crate) fn out_of_sync_replicas(&self) -> Vec<BrokerId> {
        let image = self.image();
        let partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        let out_of_sync = partitions.flat_map(|(_, partition)| {
            partition.replicas.iter().filter(|replica| !partition.isr.contains(replica))
        });
        out_of_sync.copied().collect()
    }

    /// Whether no partition is under-replicated. Replicas that a move is adding do not count.
    #[must_use]
    pub(crate) fn is_fully_replicated(&self) -> bool {
        let image = self.image();
        let mut partitions = image.topics().iter().flat_map(|topic| topic.partitions());
        partitions.all(|(_, partition)| {
            partition.original_replicas().all(|id| partition.isr.contains(&id))
        })
    }

    /// The broker epoch of an active broker.
    #[must_use]
    pub(crate) fn active_broker_epoch(&self, broker: BrokerId) -> Option<BrokerEpoch> {
        let state = self.state();
        let registered = state.image.brokers().get(broker)?;
        registered.is_active().then_some(registered.epoch)
    }

    /// The highest index of the metadata log that any controller has applied.
    #[must_use]
    pub(crate) fn applied(&self) -> u64 {
        self.state().applied
    }

    /// The last index that a controller has applied.
    #[must_use]
    pub(crate) fn applied_by(&self, controller: BrokerId) -> u64 {
        self.state().progress.applied.get(&controller).copied().unwrap_or_default()
    }

    /// The index of the last image that a controller restored, at startup or from the leader's
    /// snapshot.
    #[must_use]
    pub(crate) fn restored_by(&self, controller: BrokerId) -> u64 {
        self.state().progress.restored.get(&controller).copied().unwrap_or_default()
    }

    /// The last index that a controller has purged from its log. A leader postpones a purge while it
    /// tries to send those entries.
    #[must_use]
    pub(crate) fn purged_by(&self, controller: BrokerId) -> u64 {
        self.state().progress.purged.get(&controller).copied().unwrap_or_default()
    }

    /// Whether a broker has published the metadata up to `index`.
    #[must_use]
    pub(crate) fn has_published(&self, broker: BrokerId, index: u64) -> bool {
        let published = self.state().progress.published.get(&broker).copied();
        published.and_then(|published| u64::try_from(published).ok()) >= Some(index)
    }

    /// The offset up to which every ISR member has synced a partition.
    #[must_use]
    pub(crate) fn synced_end_of(&self, partition: &TopicPartition) -> Offset {
        let synced = self.isr_of(partition).into_iter().map(|broker| {
            self.replica(partition, broker, |replica| replica.synced_end).unwrap_or_default()
        });
        synced.min().unwrap_or_default()
    }

    /// Whether a replica's high watermark has reached its log end offset.
    #[must_use]
    pub(crate) fn is_committed_on(&self, partition: &TopicPartition, broker: BrokerId) -> bool {
        self.replica(partition, broker, Replica::is_committed).unwrap_or_default()
    }

    /// The ISR that a leader has proposed. Empty once the leader has received a new partition
    /// state.
    #[must_use]
    pub(crate) fn isr_proposed_by(
        &self,
        leader: BrokerId,
        partition: &TopicPartition,
    ) -> BTreeSet<BrokerId> {
        self.replica(partition, leader, |replica| replica.proposed_isr.clone()).unwrap_or_default()
    }

    /// A leader with a pending proposal to add `broker` to the ISR, if there is one.
    #[must_use]
    pub(crate) fn proposer_of(&self, broker: BrokerId) -> Option<BrokerId> {
        let state = self.state();
        let proposes = |(id, replica): &(&ReplicaId, &Replica)| {
            let committed = state.image.topics().partition(id.topic, id.partition);
            let is_pending = committed.is_some_and(|committed| {
                committed.leader == Some(id.broker) && !committed.isr.contains(&broker)
            });
            is_pending && replica.proposed_isr.contains(&broker)
        };
        state.progress.replicas.iter().find(proposes).map(|(id, _)| id.broker)
    }

    fn replica<R>(
        &self,
        of: &TopicPartition,
        broker: BrokerId,
        read: impl FnOnce(&Replica) -> R,
    ) -> Option<R> {
        let state = self.state();
        let topic = state.image.topics().get(of.topic.as_str())?.id;
        let id = ReplicaId { topic, partition: of.partition, broker };
        state.progress.replicas.get(&id).map(read)
    }

    fn partition<R>(
        &self,
        at: &TopicPartition,
        read: impl FnOnce(&metadata::Partition) -> R,
    ) -> Option<R> {
        let state = self.state();
        let topic = state.image.topics().get(at.topic.as_str())?;
        topic.partition(at.partition).map(read)
    }

    fn update_image(&self, index: u64, image: &ClusterImage) {
        let mut state = self.state();
        if index > state.applied {
            state.applied = index;
            state.image = image.clone();
            state.progress.committed(index, now());
            journal::record(Change::Metadata(Box::new(image.clone())));
        }
    }

    fn state(&self) -> MutexGuard<'_, ViewState> {
        self.state.lock()
    }
}

impl controller::Observer for ViewRecorder {
    fn applied(
        &self,
        node: BrokerId,
        term: u64,
        index: u64,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) {
        self.view.update_image(index, image);
        self.view.state().progress.applied.insert(node, index);
        cpu::unmeasured(|| self.observer.applied(node, term, index, records, image));
    }

    fn restored(&self, node: BrokerId, term: u64, index: u64, image: &ClusterImage) {
        self.view.update_image(index, image);
        {
            let progress = &mut self.view.state().progress;
            progress.applied.insert(node, index);
            progress.restored.insert(node, index);
        }
        cpu::unmeasured(|| self.observer.restored(node, term, index, image));
    }

    fn hard_state_synced(&self, node: BrokerId, hard_state: HardState) {
        match hard_state {
            HardState::Vote { term, candidate, .. } => {
                let mut state = self.view.state();
                *state.votes.entry(node).or_default() += 1;
                let first = *state.first_candidates.entry(term).or_insert(candidate);
                sometimes!("two controllers are candidates in one term", first != candidate);
            }
            HardState::LogEnd { end, .. } => {
                self.view.state().progress.log_ends.insert(node, end);
            }
        }
        self.observer.hard_state_synced(node, hard_state);
    }

    fn remembered(&self, node: BrokerId, hard_states: &[HardState]) {
        self.observer.remembered(node, hard_states);
    }

    fn reached(&self, node: BrokerId, milestone: Milestone, index: u64) {
        if milestone == Milestone::Purged {
            self.view.state().progress.purged.insert(node, index);
        }
        self.observer.reached(node, milestone, index);
    }

    fn voters_appended(&self, node: BrokerId, index: u64, voters: &[BrokerId]) {
        self.view.state().voters_in_log.insert(node, voters.iter().copied().collect());
        self.observer.voters_appended(node, index, voters);
    }

    fn voters_applied(&self, node: BrokerId, index: u64, voters: &[BrokerId]) {
        {
            let mut state = self.view.state();
            if index >= state.voters.0 {
                state.voters = (index, voters.iter().copied().collect());
            }
        }
        self.observer.voters_applied(node, index, voters);
    }

    fn acknowledged(&self, node: BrokerId, after: i64) {
        self.observer.acknowledged(node, after);
    }

    fn active(&self, node: BrokerId, term: u64) {
        {
            let mut state = self.view.state();
            if state.active.is_none_or(|(known_term, _)| term >= known_term) {
                let previous = state.active.replace((term, node)).map(|(_, node)| node);
                journal::record(Change::ActiveController { node, previous });
            }
        }
        self.observer.active(node, term);
    }
}

impl Observer for ViewRecorder {
    fn saw(&self, replica: ReplicaId, event: &Event<'_>) {
        self.view.state().progress.record(replica, event);
        self.observer.saw(replica, event);
    }

    fn journaled(&self, replica: ReplicaId, synced_end: Offset) {
        self.view.state().progress.record(replica, &Event::Synced { synced_end });
        self.observer.journaled(replica, synced_end);
    }

    fn saw_trash(&self, replica: ReplicaId, event: &TrashEvent<'_>) {
        self.observer.saw_trash(replica, event);
    }

    fn published(&self, broker: BrokerId, index: i64, image: &ClusterImage) {
        self.view.state().progress.published.insert(broker, index);
        self.observer.published(broker, index, image);
    }
}
