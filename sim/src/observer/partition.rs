//! The model of one partition: its replicas, its committed log and its history of leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    iter::successors,
};

use broker::observer::ReplicaId;
use metadata::{Partition as Decided, record::PartitionChangeRecord};
use protocol::{BrokerId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, TopicId};

use super::{
    log::{BatchInfo, Log},
    losses::Losses,
    replica::Replica,
};

/// A partition, identified by topic id so that a recreated topic's partitions are distinct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartitionId {
    pub(crate) topic: TopicId,
    pub(crate) partition: PartitionIndex,
}

impl PartitionId {
    pub(crate) fn of(replica: ReplicaId) -> Self {
        Self { topic: replica.topic, partition: replica.partition }
    }
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The modelled state of a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Partition {
    pub(crate) replicas: BTreeMap<BrokerId, Replica>,
    /// All batches that any replica ever had.
    pub(crate) batches: Batches,
    /// The committed log, which ends at the true high watermark.
    pub(crate) committed: Log,
    /// The end of the committed records that the leader of each epoch has reached.
    pub(super) committed_ends: BTreeMap<LeaderEpoch, Offset>,
    /// The end of the records acknowledged with acks=all.
    pub(crate) acked_end: Offset,
    /// The leader epochs of the batches acknowledged with acks=1, by end offset.
    pub(crate) acked_by_leader: BTreeMap<Offset, LeaderEpoch>,
    /// The process that appended as leader in each epoch.
    pub(crate) appenders: BTreeMap<LeaderEpoch, Appender>,
    /// The elected leader of each epoch.
    pub(crate) elected: BTreeMap<LeaderEpoch, Option<BrokerId>>,
    /// The log end offset at which the leader of each epoch took over.
    pub(crate) epoch_starts: BTreeMap<LeaderEpoch, Offset>,
    /// The controller's latest state of the partition. `None` while the topic is deleted.
    pub(crate) decided: Option<Decided>,
    /// Its latest replicas, which it keeps while the topic is deleted.
    pub(super) assigned: Vec<BrokerId>,
    pub(crate) losses: Losses,
    /// The lowest replication factor that it ever had, since brokers apply changes late.
    pub(crate) replication_factor_min: Option<usize>,
    /// The brokers that a reassignment removed, and that have not been in the ISR since, with the
    /// leader epoch of the removal. Each may delete its log at any time.
    pub(super) removed: BTreeMap<BrokerId, LeaderEpoch>,
    /// The brokers that went from `removed` into the ISR by an election, with its leader epoch. Until one
    /// has learned of that, it may still act on its removal.
    pub(super) elected_after_removal: BTreeMap<BrokerId, LeaderEpoch>,
    /// The brokers that have erased their log from the trash, and have opened none since.
    pub(super) erased: BTreeSet<BrokerId>,
    /// The leader epoch in which each committed batch was lost, by its end offset and its own epoch.
    pub(super) lost_in: BTreeMap<(Offset, LeaderEpoch), LeaderEpoch>,
    /// The highest tiered offset, and the highest log start offset, of any manifest so far.
    pub(crate) tiered_end_max: Offset,
    pub(crate) log_start_max: Offset,
    /// The highest start offset of any local log so far.
    pub(crate) local_start_max: Offset,
    /// The highest offsets of the DeleteRecords requests and responses that a client has reported.
    pub(crate) deletion_requested: Offset,
    pub(crate) deletion_acknowledged: Offset,
}

/// One process of one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Appender {
    pub(crate) broker: BrokerId,
    pub(crate) incarnation: u32,
}

impl Partition {
    /// The latest leader epoch that the controller has committed, even if the topic is deleted.
    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        self.elected.last_key_value().map_or(LeaderEpoch(-1), |(last, _)| *last)
    }

    /// Records the replica set after a committed change.
    pub(crate) fn replicas_decided(&mut self, before: Option<&Decided>, after: &Decided) {
        self.assigned.clone_from(&after.replicas);
        let factor = after.replicas.len() - after.adding_replicas.len();
        self.replication_factor_min =
            Some(self.replication_factor_min.map_or(factor, |min| min.min(factor)));
        let previous = before.iter().flat_map(|before| &before.replicas);
        let removed = previous.filter(|broker| !after.replicas.contains(broker));
        self.removed.extend(removed.map(|broker| (*broker, after.leader_epoch)));

        let elected = after.leader.filter(|leader| self.removed.contains_key(leader));
        self.elected_after_removal.extend(elected.map(|leader| (leader, after.leader_epoch)));

        self.removed.retain(|broker, _| !after.isr.contains(broker));
        let former = self.removed.keys().filter(|broker| !after.replicas.contains(broker));
        self.losses.former_replicas = former.copied().collect();
    }

    /// Whether a broker rightly has no log: it was removed before, or has erased its old one.
    pub(super) fn may_lack_log(&self, broker: BrokerId) -> bool {
        let was_removed =
            self.removed.contains_key(&broker) || self.elected_after_removal.contains_key(&broker);
        was_removed || self.erased.contains(&broker)
    }

    /// Forgets the old log of a broker that opens an empty one, if it may lack that.
    pub(crate) fn opened_empty(&mut self, broker: BrokerId) {
        if self.may_lack_log(broker) {
            self.replicas.remove(&broker);
        }
    }

    /// A broker acts on the metadata of a leader epoch, and so no longer on a removal before it.
    pub(crate) fn learned_of(&mut self, broker: BrokerId, leader_epoch: LeaderEpoch) {
        self.elected_after_removal.retain(|id, elected| *id != broker || *elected > leader_epoch);
    }

    /// The highest high watermark of any leader.
    pub(crate) fn true_high_watermark(&self) -> Offset {
        self.committed.end()
    }

    /// Whether actions in this epoch are still valid: no unsafe election has happened since.
    pub(crate) fn is_epoch_valid(&self, leader_epoch: LeaderEpoch) -> bool {
        leader_epoch >= self.losses.void_before
    }

    /// Whether a broker is in the ISR or the ELR.
    pub(crate) fn may_elect(&self, broker: BrokerId) -> bool {
        let mut eligible = self.decided.iter().flat_map(|it| it.isr.iter().chain(&it.elr));
        eligible.any(|eligible| *eligible == broker)
    }

    /// The end of the committed records that a log has.
    pub(crate) fn committed_end_in(&self, log: &Log) -> Offset {
        let end = self.committed.end();
        match log.has_prefix(&self.committed, end) {
            true => end,
            false => log.common_end(&self.committed).min(end),
        }
    }

    /// Whether a broker's log lacks committed records.
    pub(crate) fn lacks_committed(&self, broker: BrokerId) -> bool {
        let replica = self.replicas.get(&broker);
        replica.is_some_and(|replica| self.committed_end_in(&replica.log) < self.committed.end())
    }

    /// The leader epoch in which a batch of the committed log was first committed.
    pub(crate) fn commit_epoch(&self, batch: &BatchInfo) -> Option<LeaderEpoch> {
        self.committed_ends.iter().find(|(_, end)| batch.end <= **end).map(|(epoch, _)| *epoch)
    }

    /// Extends the committed log to a leader's new high watermark.
    pub(crate) fn commit(&mut self, leader: BrokerId, end: Offset) {
        let Some(replica) = self.replicas.get(&leader) else { return };
        if let Some(leading) = replica.leading() {
            let reached = self.committed_ends.entry(leading.leader_epoch).or_default();
            *reached = end.max(*reached);
        }
        let from = self.committed.end();
        for batch in replica.log.beyond(from).take_while(|batch| batch.end <= end) {
            self.committed.append(*batch);
        }
        if self.committed.end() < end {
            // The leader has already deleted these batches.
            self.committed.move_start(end);
        }
    }

    /// Completes a pending unsafe election: truncates the committed log to its common prefix with
    /// the new leader's log. Returns the number of committed offsets lost.
    pub(crate) fn settle(&mut self, leader: BrokerId, leader_epoch: LeaderEpoch) -> i64 {
        if !self.losses.is_election_pending() {
            return 0;
        }
        self.losses.settled(leader_epoch);
        let Some(replica) = self.replicas.get(&leader) else { return 0 };
        let before = self.committed.end();
        // The leader may have deleted other records at these offsets, which nothing shows.
        self.batches.mark_deleted(&self.committed, replica.log.start());
        // If the leader has deleted or compacted the records, the predecessors of its next batch
        // identify them. An empty log, or a batch that started a log, has no predecessors.
        let next = replica.log.beyond(before).next();
        let had = next.and_then(|next| self.batches.ancestor_before(next, before));
        let had_another = had
            .or_else(|| replica.deleted.before(before))
            .zip(self.committed.before(before))
            .is_some_and(|(had, committed)| had.epoch != committed.epoch);
        if replica.log.has_prefix(&self.committed, before) && !had_another {
            return 0;
        }

        let mut kept = self.committed.common_end(&replica.log);
        if kept == self.committed.start() {
            // The logs share no batch. The leader's may start earlier, as on a new disk, and then the
            // offsets of deleted records are lost too.
            kept = kept.min(replica.log.start());
        }

        let lost = self.committed.beyond(kept);
        self.lost_in.extend(lost.map(|batch| ((batch.end, batch.epoch), leader_epoch)));
        self.committed.truncate(kept);
        self.committed_ends.values_mut().for_each(|end| *end = kept.min(*end));
        self.acked_end = self.acked_end.min(kept);
        before.0 - kept.0
    }
}

/// Applies a change record to a partition, independently of the controller's own replay.
pub(crate) fn apply_change(before: &Decided, record: &PartitionChangeRecord) -> Decided {
    let mut after = before.clone();
    after.isr = record.isr.clone().unwrap_or(after.isr);
    after.elr = record.elr.clone().unwrap_or(after.elr);
    after.last_known_elr = record.last_known_elr.clone().unwrap_or(after.last_known_elr);

    after.replicas = record.replicas.clone().unwrap_or(after.replicas);
    after.directories = record.directories.clone().unwrap_or(after.directories);
    after.adding_replicas = record.adding_replicas.clone().unwrap_or(after.adding_replicas);
    after.removing_replicas = record.removing_replicas.clone().unwrap_or(after.removing_replicas);
    after.previous_replicas = record.previous_replicas.clone().unwrap_or(after.previous_replicas);

    after.empty_replicas = record.empty_replicas.clone().unwrap_or(after.empty_replicas);
    after.empty_replicas.retain(|broker| !after.isr.contains(broker));
    after.former_elr = record.former_elr.clone().unwrap_or(after.former_elr);
    after.former_elr.retain(|broker| after.replicas.contains(broker));
    after.damage = record.damage.clone().unwrap_or(after.damage);
    after.damage.retain(|damage| after.replicas.contains(&damage.broker));

    after.lossy_epoch = record.lossy_epoch.unwrap_or(after.lossy_epoch);
    after.early_election_epoch = record.early_election_epoch.unwrap_or(after.early_election_epoch);
    after.manifest = record.manifest.map(Box::new).or_else(|| after.manifest.take());
    after.leader_recovery_state =
        record.leader_recovery_state.unwrap_or(after.leader_recovery_state);

    if let Some(leader) = record.leader {
        after.leader = (leader.0 >= 0).then_some(leader);
        after.leader_epoch = LeaderEpoch(after.leader_epoch.0 + 1);
    }
    after.leader_epoch = after.leader_epoch.max(record.leader_epoch_min.unwrap_or_default());

    let may_lack_records = after.leader.is_some_and(|it| !before.is_electable(it))
        && record.comparison != metadata::record::LogComparison::Complete;
    if may_lack_records && before.is_protected() {
        after.protected_from = after.leader_epoch;
    }

    after.partition_epoch = PartitionEpoch(after.partition_epoch.0 + 1);
    after
}

/// All batches by base offset and leader epoch, each with a link to its predecessor. The key is
/// unique, so each batch has one chain of predecessors. Gap batches are left out: each leader of a mirror
/// may write its own.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batches(BTreeMap<(Offset, LeaderEpoch), KnownBatch>);

/// A batch that some replica has appended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownBatch {
    pub(crate) batch: BatchInfo,
    /// The key of its predecessor. `None` for the first batch of a log.
    pub(crate) previous: Option<(Offset, LeaderEpoch)>,
    /// Whether retention or DeleteRecords has removed it from any replica.
    pub(crate) is_deleted: bool,
}

impl Batches {
    /// The known batch with the same base offset and epoch.
    pub(crate) fn get(&self, batch: &BatchInfo) -> Option<&KnownBatch> {
        self.0.get(&(batch.base, batch.epoch)).filter(|_| !batch.is_gap())
    }

    /// Among `last` and its predecessors, the batch that contains the offset just before `offset`.
    pub(crate) fn ancestor_before(&self, last: &BatchInfo, offset: Offset) -> Option<&BatchInfo> {
        let chain = successors(self.get(last), |known| self.0.get(&known.previous?));
        let mut batches = chain.map(|known| &known.batch);
        batches.find(|batch| batch.base < offset).filter(|batch| offset <= batch.end)
    }

    /// The size of all batches, of any replica, from `offset` on.
    pub(crate) fn size_from(&self, offset: Offset) -> u64 {
        self.0.range((offset, LeaderEpoch(-1))..).map(|(_, known)| known.batch.size as u64).sum()
    }

    /// Records a batch and its predecessor.
    pub(crate) fn add(&mut self, batch: BatchInfo, previous: Option<&BatchInfo>) {
        if batch.is_gap() {
            return;
        }
        let previous =
            previous.filter(|it| !it.is_gap()).map(|previous| (previous.base, previous.epoch));
        let new = KnownBatch { batch, previous, is_deleted: false };
        let known = self.0.entry((batch.base, batch.epoch)).or_insert(new);
        known.previous = known.previous.or(previous);
    }

    /// Records that a replica with this log moves its log start offset to `start`.
    pub(crate) fn mark_deleted(&mut self, log: &Log, start: Offset) {
        for batch in log.batches().take_while(|batch| batch.end <= start) {
            self.0.entry((batch.base, batch.epoch)).and_modify(|known| known.is_deleted = true);
        }
    }
}
