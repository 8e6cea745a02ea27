//! The global observer. It receives the internal events of all nodes, and checks the invariants
//! after each one.
//!
//! It shares no random stream, reads only simulated time, and has no effect that a node could notice. It
//! reads recovered logs from the disk instead of trusting a node's report. It stores the first
//! violation for the runner, because a panic inside a node would be less informative.
//!
//! | module | contents |
//! |---|---|
//! | `model` | the modelled state, and how each event changes it |
//! | `partition`, `replica`, `log` | a partition's replicas and its committed log |
//! | `invariant` | the checks |
//! | `losses` | the data loss that is permitted |
//! | `quorum` | the committed metadata log |
//! | `transactions` | the committed state of every transaction, and its checks |
//! | `bucket`, `answers` | the objects of tiered storage; the checks of a tiered partition's answers |
//! | `lives` | the objects of other lives, and the uploads that must stay |
//! | `mirrors` | mirror topics, and the link to the model of their source |
//! | `backups` | the offsets that a backup must have |
//! | `trash` | the entries of the trash, and deleted topics that may come back |
//! | `compaction` | the records that a compacted log must keep |
//! | `shadow` | the recovery of forked disks |
//! | `snapshots` | the replicas of a broker whose disks are rolled back |
//! | `disk` | reading a replica's files |
//! | `watched_disk` | reporting a process's syncs, and the records that it removes from its disk |
//! | `coverage` | counters of rare situations that a run has reached |

pub(crate) mod answers;
pub(crate) mod backups;
mod bucket;
mod compaction;
pub(crate) mod coverage;
pub(crate) mod disk;
#[cfg(test)]
pub(crate) mod fixture;
mod invariant;
mod lives;
pub(crate) mod log;
pub(crate) mod losses;
mod mirrors;
pub(crate) mod model;
pub(crate) mod partition;
pub(crate) mod quorum;
pub(crate) mod replica;
pub(crate) mod shadow;
mod snapshots;
mod tiered_storage;
pub(crate) mod transactions;
pub(crate) mod trash;
mod watched_disk;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use broker::observer::{Event, ReplicaId, TrashEvent};
use controller::{HardState, Milestone, rebuild::RebuiltQuorum};
use metadata::{ClusterImage, MetadataRecord, config::Overrides};
use protocol::{
    BrokerId, Offset, TopicName, TopicPartition, api::fetch::PartitionData, records::BatchHeader,
    sync::Mutex,
};
use tokio::sync::Notify;

pub(crate) use coverage::Reached;
pub(crate) use disk::{DiskFiles, LogFiles};
pub(crate) use invariant::last_copy::COORDINATOR_TOPICS;
pub(crate) use snapshots::SavedReplicas;
pub(crate) use watched_disk::WatchedDisk;

use crate::{
    env::true_time,
    observer::{
        disk::DiskLog,
        invariant::last_copy::Removal,
        model::{CheckResult, Model},
        partition::PartitionId,
        quorum::Quorum,
        transactions::Transactions,
    },
    property::Violation,
    trace::{Trace, now},
};

/// The way in which a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitKind {
    /// A graceful shutdown: all files are synced and closed.
    Clean,
    /// A kill or an error exit: all writes survive.
    Killed,
    /// A power loss: unsynced writes may be lost.
    PowerLost,
}

/// The observer of a simulation. Clones share the state.
#[derive(Clone)]
pub(crate) struct Observer(Arc<Shared>);

struct Shared {
    trace: Trace,
    model: Mutex<Model>,
    /// The observers of all clusters of a run share these two.
    violation: Arc<Mutex<Option<Violation>>>,
    violated: Arc<Notify>,
}

impl Observer {
    /// Creates an observer for a cluster with this static broker configuration and this number of
    /// voters. It writes violations to the trace.
    #[must_use]
    pub(crate) fn new(trace: &Trace, static_config: Overrides, voters: usize) -> Self {
        let quorum = Quorum::new(voters);
        Self(Arc::new(Shared {
            trace: trace.clone(),
            model: Mutex::new(Model::new(static_config, quorum)),
            violation: Arc::default(),
            violated: Arc::default(),
        }))
    }

    /// Creates the observer of another cluster of the same run.
    pub(crate) fn of_neighbour(
        &self,
        cluster_id: &'static str,
        static_config: Overrides,
        voters: usize,
    ) -> Self {
        let mut model = Model::new(static_config, Quorum::new(voters));
        model.neighbour_id = Some(cluster_id);
        Self(Arc::new(Shared {
            trace: self.0.trace.clone(),
            model: Mutex::new(model),
            violation: Arc::clone(&self.0.violation),
            violated: Arc::clone(&self.0.violated),
        }))
    }

    /// The id of the observed cluster.
    pub(crate) fn cluster_id(&self) -> &'static str {
        self.model().cluster_id()
    }

    /// Records the start of a process, and returns the hook to which the process reports events.
    /// Events from the node's earlier processes are ignored from now on.
    #[must_use]
    pub(crate) fn process_started(
        &self,
        broker: BrokerId,
        files: Arc<dyn LogFiles>,
    ) -> Arc<dyn broker::observer::Observer> {
        let incarnation = self.model().process_started(broker);
        let journaled_from = Mutex::default();
        Arc::new(ProcessObserver {
            observer: self.clone(),
            broker,
            incarnation,
            files,
            journaled_from,
        })
    }

    /// Records that a broker has started to serve requests.
    pub(crate) fn process_serves(&self, broker: BrokerId) {
        self.check(|model| model.serves(broker));
    }

    /// Records the end of a node's process. Its later events are ignored.
    pub(crate) fn process_ended(&self, broker: BrokerId, exit_kind: ExitKind) {
        self.model().process_ended(broker, exit_kind);
    }

    /// Records that the log directories of a stopped node were emptied.
    pub(crate) fn wiped(&self, broker: BrokerId) {
        self.model().wiped(broker);
    }

    /// Records that the controller of a stopped node lost its store.
    pub(crate) fn controller_store_lost(&self, controller: BrokerId) {
        self.model().history_of(controller).quorum.voter_lost_disk(controller);
    }

    /// Records that a stopped controller has become the only voter of a new quorum generation.
    pub(crate) fn quorum_recovered(&self, controller: BrokerId, quorum: &RebuiltQuorum) {
        self.check(|model| model.quorum_recovered(controller, quorum));
    }

    /// Records that a stopped controller of a former generation has emptied its store.
    pub(crate) fn controller_rejoined(&self, controller: BrokerId) {
        self.model().controller_rejoined(controller);
    }

    /// Records an injected disk fault, so that the damage is not reported as a violation.
    pub(crate) fn disk_damaged(&self, broker: BrokerId) {
        self.model().disk_damaged(broker);
    }

    /// Whether a fault has damaged a broker's present disk.
    pub(crate) fn was_disk_damaged(&self, broker: BrokerId) -> bool {
        !self.model().is_disk_intact(broker)
    }

    /// Records whether a broker has injected damage that it has yet to repair.
    pub(crate) fn set_under_repair(&self, broker: BrokerId, is_under_repair: bool) {
        self.model().set_under_repair(broker, is_under_repair);
    }

    pub(crate) fn is_under_repair(&self, broker: BrokerId) -> bool {
        self.model().is_under_repair(broker)
    }

    /// Whether each replicated partition has all its committed records on a broker outside `excluded`.
    pub(crate) fn has_intact_copies_without(&self, excluded: &[BrokerId]) -> bool {
        self.model().has_intact_copies_without(excluded)
    }

    /// Records a machine's disk, and its static `ottla.set.aside.retention.ms`.
    pub(crate) fn disk_attached(&self, node: BrokerId, files: DiskFiles, kept: Option<Duration>) {
        let copies = &mut self.model().last_copies;
        copies.disks.insert(node, files);
        copies.set_aside_retention_ms = kept.and_then(|kept| kept.as_millis().try_into().ok());
    }

    /// Turns `last-copy-kept` on. The scenario must report its DeleteRecords requests and clock jumps.
    pub(crate) fn watch_last_copies(&self) {
        self.model().last_copies.is_watched = true;
    }

    fn watches_last_copies(&self) -> bool {
        self.model().last_copies.is_watched
    }

    fn records_removed(&self, removal: &Removal) {
        self.check(|model| model.records_removed(removal, true_time()));
    }

    /// Records a clock's new skew. Data may expire early only if a majority of the clocks is ahead.
    pub(crate) fn clock_jumped(&self, node: BrokerId, skew_ms: i64) {
        self.model().clock_jumped(node, skew_ms);
    }

    /// Lets faults destroy any copy from now on. Every unsafe election may then lose committed records.
    pub(crate) fn ignore_fault_budget(&self) {
        self.model().ignores_fault_budget = true;
    }

    pub(crate) fn ignores_fault_budget(&self) -> bool {
        self.model().ignores_fault_budget
    }

    /// Records that an operator is about to request unclean elections for a topic.
    pub(crate) fn unclean_election_requested(&self, topic: &TopicName) {
        self.model().unclean_election_requested(topic);
    }

    /// Checks the response to a `read_committed` fetch against the committed log.
    pub(crate) fn check_read_committed(
        &self,
        partition: &TopicPartition,
        response: &PartitionData,
    ) {
        self.check(|model| model.check_read_committed(partition, response));
    }

    /// The true last stable offset of a partition, which no replica's exceeds.
    pub(crate) fn last_stable_offset(&self, partition: &TopicPartition) -> Offset {
        self.model().last_stable_offset(partition)
    }

    /// The offset from which the replicas' segments must match. After an unsafe election, records
    /// that every replica has deleted may be from different histories.
    pub(crate) fn first_matching_offset(&self, name: &TopicPartition) -> Offset {
        let model = self.model();
        let partition = model.partition_named(name);
        // A replica that starts at the tiered offset may have no batch at all. A mirror's replicas may have
        // different gap batches.
        let is_mirror =
            model.id_of(name).is_some_and(|id| model.topics[&id.topic].mirror.is_some());
        if let Some(partition) = partition.filter(|it| it.tiered_end_max > Offset(0) || is_mirror) {
            return partition
                .replicas
                .values()
                .map(|replica| replica.log.start())
                .fold(Offset(0), Offset::max);
        }
        // Once all records are deleted, the followers delete their last segment before the leader does.
        let starts = partition
            .into_iter()
            .flat_map(|it| {
                it.decided
                    .iter()
                    .flat_map(|decided| &decided.replicas)
                    .filter_map(|id| it.replicas.get(id))
            })
            .map(|replica| replica.log.start());
        if let Some(end) = partition.map(|it| it.committed.end())
            && starts.min() == Some(end)
        {
            return end;
        }
        let diverged = partition.filter(|it| it.losses.had_unsafe_election());
        let replicas = diverged.into_iter().flat_map(|it| it.replicas.values());
        replicas.map(|replica| replica.log.start()).min().unwrap_or(Offset(0))
    }

    /// Whether a partition's topic has ever been compacted.
    pub(crate) fn was_compacted(&self, name: &TopicPartition) -> bool {
        let model = self.model();
        model.id_of(name).is_some_and(|id| model.is_compacted(id))
    }

    /// Looks at the committed state of the transactions.
    pub(crate) fn transactions<T>(&self, look: impl FnOnce(&Transactions) -> T) -> T {
        look(&self.model().transactions)
    }

    /// The hit count of each coverage point.
    #[must_use]
    pub(crate) fn reached(&self) -> Reached {
        self.model().coverage.reached().clone()
    }

    /// The first violation, if there is one.
    #[must_use]
    pub(crate) fn violation(&self) -> Option<Violation> {
        self.0.violation.lock().clone()
    }

    /// Waits for the first violation. Only one task may wait at a time.
    pub(crate) async fn violated(&self) -> Violation {
        loop {
            if let Some(violation) = self.violation() {
                return violation;
            }
            self.0.violated.notified().await;
        }
    }

    /// Whether the model no longer advances: after a violation, or a disaster that it cannot follow.
    fn is_stopped(&self) -> bool {
        self.violation().is_some() || self.model().is_stopped
    }

    /// Runs a check on the model, unless that is stopped.
    fn check(&self, check: impl FnOnce(&mut Model) -> CheckResult) {
        self.check_always(|model| if model.is_stopped { Ok(()) } else { check(model) });
    }

    /// Runs a check, unless a violation was already found.
    fn check_always(&self, check: impl FnOnce(&mut Model) -> CheckResult) {
        if self.violation().is_some() {
            return;
        }
        let result = check(&mut self.model());
        if let Err(violation) = result {
            self.0.trace.note(&violation);
            *self.0.violation.lock() = Some(violation);
            self.0.violated.notify_one();
        }
    }

    fn model(&self) -> MutexGuard<'_, Model> {
        self.0.model.lock()
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

/// The event hook of one process of a node.
struct ProcessObserver {
    observer: Observer,
    broker: BrokerId,
    incarnation: u32,
    files: Arc<dyn LogFiles>,
    /// The first offset of each replica that was journaled since the last sync of its segments.
    journaled_from: Mutex<BTreeMap<ReplicaId, Offset>>,
}

impl ProcessObserver {
    /// Runs a check if this process is still alive. The destructors of a dead process may still
    /// emit events.
    fn check(&self, check: impl FnOnce(&mut Model) -> CheckResult) {
        self.observer.check(|model| {
            if model.is_alive(self.broker, self.incarnation) { check(model) } else { Ok(()) }
        });
    }

    /// Like [`Self::check`], on the metadata history that this node's controller has.
    fn check_controller(&self, check: impl FnOnce(&mut Model) -> CheckResult) {
        self.check(|model| check(model.history_of(self.broker)));
    }

    /// Reads a replica's log from the disk, if it exists.
    fn read_log(&self, replica: ReplicaId) -> Option<DiskLog> {
        let files = self.files.partition(&self.directory(replica)?, replica.topic)?;
        disk::segments(&files).for_each(|segment| self.decode_contents(replica, segment));
        let found = DiskLog::read(&files);

        // A broker may not know yet that an undelete has given the topic another name.
        let was_deleted = self.transactional_name(replica).is_none();
        let is_another = found.topic.is_some_and(|topic| topic != replica.topic);
        (!(was_deleted && is_another)).then_some(found)
    }

    /// Reads an appended batch from the disk, if the model needs more than its header.
    fn read_appended(&self, replica: ReplicaId, header: &BatchHeader) -> Option<()> {
        let name = self.transactional_name(replica)?;
        if self.observer.model().transactions.contents.lacks(&name, header) {
            let segment =
                self.files.segment(&name.to_string(), replica.topic, header.base_offset)?;
            self.decode_contents(replica, &segment);
        }
        Some(())
    }

    fn decode_contents(&self, replica: ReplicaId, segment: &[u8]) {
        if let Some(name) = self.transactional_name(replica) {
            self.observer.model().transactions.contents.decode(&name, segment, now());
        }
    }

    /// Reads a replica's durable data, starting at the segment that holds the previous synced end.
    fn read_durable_log(&self, replica: ReplicaId, synced_end: Offset) -> Option<DiskLog> {
        let (journaled_from, from) =
            (self.journaled_from.lock().remove(&replica), self.synced_end(replica));
        let from = journaled_from.map_or(from, |journaled_from| journaled_from.min(from));
        if synced_end <= from {
            return None;
        }
        let files = self.files.on_device(&self.directory(replica)?, replica.topic, from)?;
        Some(DiskLog::read_synced(&files, synced_end))
    }

    /// Like [`Self::read_durable_log`], with the journal. Recovery rebuilds the indexes and the leader
    /// epochs of journaled batches, so the next sync checks those.
    fn read_journaled_log(&self, replica: ReplicaId, synced_end: Offset) -> Option<DiskLog> {
        let from = self.synced_end(replica);
        self.journaled_from.lock().entry(replica).or_insert(from);
        let files =
            self.files.on_device_with_journal(&self.directory(replica)?, replica.topic, from)?;
        Some(DiskLog { bad_entry: None, ..DiskLog::read_synced(&files, synced_end) })
    }

    fn synced_end(&self, replica: ReplicaId) -> Offset {
        self.observer.model().synced_end(PartitionId::of(replica), replica.broker)
    }

    /// Checks a replica's event. `read` returns the log on the disk, if the check needs it.
    fn check_event(
        &self,
        replica: ReplicaId,
        event: &Event<'_>,
        read: impl FnOnce() -> Option<DiskLog>,
    ) {
        // Without an advancing model, each event would reread more of the disk.
        if self.observer.is_stopped() {
            return;
        }
        tracing::debug!(
            target: "sim::replicas",
            "{:.6} node {}, {}: {event:?}",
            now().as_secs_f64(),
            self.broker,
            self.directory(replica).unwrap_or_default()
        );
        if let Event::Appended { header, .. } = event {
            self.read_appended(replica, header);
        }
        let found = read();
        self.check(|model| {
            model.track_promise(replica, event);
            model.on_replica_event(replica, event, found)?;
            model.check_compaction(replica, event)
        });
    }

    fn directory(&self, replica: ReplicaId) -> Option<String> {
        self.name(replica).map(|name| format!("{}-{}", name.topic, name.partition))
    }

    fn name(&self, replica: ReplicaId) -> Option<TopicPartition> {
        self.observer.model().name(PartitionId::of(replica))
    }

    fn transactional_name(&self, replica: ReplicaId) -> Option<TopicPartition> {
        self.observer.model().transactional_name(PartitionId::of(replica))
    }
}

impl broker::observer::Observer for ProcessObserver {
    fn saw(&self, replica: ReplicaId, event: &Event<'_>) {
        self.check_event(replica, event, || match event {
            Event::Opened { .. } => self.read_log(replica),
            Event::Synced { synced_end } => self.read_durable_log(replica, *synced_end),
            _ => None,
        });
    }

    fn journaled(&self, replica: ReplicaId, synced_end: Offset) {
        let read = || self.read_journaled_log(replica, synced_end);
        self.check_event(replica, &Event::Synced { synced_end }, read);
    }

    fn saw_trash(&self, replica: ReplicaId, event: &TrashEvent<'_>) {
        let seconds = now().as_secs_f64();
        tracing::debug!(target: "sim::replicas", "{seconds:.6} node {}: {event:?}", self.broker);

        if let TrashEvent::Erasing { path, cause } = *event {
            self.check(|model| {
                model.erasing(replica, path, cause);
                Ok(())
            });
        }
    }

    fn published(&self, broker: BrokerId, index: i64, image: &ClusterImage) {
        self.check(|model| model.published(broker, index, image));
    }
}

impl controller::Observer for ProcessObserver {
    fn applied(
        &self,
        node: BrokerId,
        term: u64,
        index: u64,
        records: &[MetadataRecord],
        image: &ClusterImage,
    ) {
        self.check_controller(|model| model.applied(node, term, index, records, image));
    }

    fn restored(&self, node: BrokerId, _: u64, index: u64, image: &ClusterImage) {
        self.check_controller(|model| model.restored(node, index, image));
    }

    fn hard_state_synced(&self, node: BrokerId, hard_state: HardState) {
        self.check_controller(|model| model.on_hard_state(node, hard_state));
    }

    fn remembered(&self, node: BrokerId, hard_states: &[HardState]) {
        self.check_controller(|model| model.on_recovered(node, hard_states));
    }

    fn reached(&self, node: BrokerId, milestone: Milestone, index: u64) {
        self.check_controller(|model| model.reached(node, milestone, index));
    }

    fn voters_appended(&self, _: BrokerId, index: u64, voters: &[BrokerId]) {
        self.check_controller(|model| {
            model.quorum.voters_appended(index, voters);
            Ok(())
        });
    }

    fn voters_applied(&self, _: BrokerId, index: u64, voters: &[BrokerId]) {
        self.check_controller(|model| {
            model.quorum.voters_applied(index, voters);
            Ok(())
        });
    }

    fn active(&self, node: BrokerId, term: u64) {
        self.check_controller(|model| model.active(node, term));
    }

    fn acknowledged(&self, node: BrokerId, after: i64) {
        self.check_controller(|model| model.acknowledged(node, after));
    }
}

impl fmt::Debug for ProcessObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProcessObserver({}, {})", self.broker, self.incarnation)
    }
}

#[cfg(test)]
mod tests;
