//! The replica state machine: log offsets, role, and the produce and read paths.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use metadata::config::TopicConfig;
use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionEpoch, Timestamp, bug,
    effective_min_insync_replicas,
    records::{BatchHeader, EndTransactionMarker},
    sometimes,
};
use storage::Log;

use crate::{
    Acks, ActiveBrokers, CompletedTransaction, Damage, FetchIsolation, Leader, Mirror, ProduceWait,
    ProducerStates, ReadBounds, Term, Tier, verification::Verifications,
};

mod admission;
mod assignment;
mod dropping;
mod fencing;
mod fetch;
mod first_fetch;
mod following;
mod high_watermark;
mod initial_copy;
mod isr;
mod lifecycle;
mod list_offsets;
mod mirroring;
mod restoring;
#[cfg(test)]
mod tests;
mod truncation;

pub use assignment::{Assigned, Assignment, Role, Transition};
pub use dropping::{DropReason, Dropped, RemainingReplicas, TrashedTail, TruncationPlan};
pub use fetch::{Acknowledgement, Fetch, FetchSender, Follower, Served};
pub use following::FetchPosition;
pub use lifecycle::{Hold, Operation, Phase, Refusal, RoleChange};
pub use list_offsets::{OffsetSpec, TimestampAndOffset};
pub use mirroring::MirrorLog;
pub use truncation::{Truncation, truncation_offset};

/// The start, end and synced offsets of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LogOffsets {
    /// The first offset in the log.
    pub log_start_offset: Offset,
    /// The offset after the last record in the log.
    pub log_end_offset: Offset,
    /// The offset after the last record known to survive a power failure.
    pub synced_end: Offset,
}

impl From<&Log> for LogOffsets {
    fn from(log: &Log) -> Self {
        Self {
            log_start_offset: log.log_start_offset(),
            log_end_offset: log.log_end_offset(),
            synced_end: log.recovery_point(),
        }
    }
}

impl LogOffsets {
    fn is_empty(self) -> bool {
        self.log_start_offset == self.log_end_offset
    }
}

/// The topic configuration that affects a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaConfig {
    /// `min.insync.replicas`; `None` if it is unset.
    pub min_insync_replicas: Option<usize>,
    /// Whether only synced records are committed. Transactional ones always are.
    pub acknowledge_synced: bool,
    /// Whether `acks=1` waits for the sync too (`flush.messages=1`).
    pub is_leader_ack_synced: bool,
    /// See [`ProducerStates::set_first_local_epoch`].
    pub first_local_epoch: LeaderEpoch,
}

impl From<&TopicConfig> for ReplicaConfig {
    fn from(config: &TopicConfig) -> Self {
        Self {
            min_insync_replicas: config.min_insync_replicas,
            acknowledge_synced: config.is_synced,
            is_leader_ack_synced: config.flush_messages == Some(1),
            first_local_epoch: config
                .mirror
                .as_ref()
                .map(|mirror| mirror.first_local_epoch)
                .unwrap_or_default(),
        }
    }
}

impl Default for ReplicaConfig {
    fn default() -> Self {
        Self {
            min_insync_replicas: Some(1),
            acknowledge_synced: false,
            is_leader_ack_synced: false,
            first_local_epoch: LeaderEpoch(-1),
        }
    }
}

/// The high watermark or last stable offset moved, so delayed produces and fetches must be
/// rechecked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct Advance {
    /// The new high watermark.
    pub high_watermark: Offset,
    /// The new last stable offset.
    pub last_stable_offset: Offset,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct Appended {
    /// Set if the high watermark or last stable offset moved.
    pub advance: Option<Advance>,
    /// The transaction that the batch completed, for the log's transaction index.
    pub completed: Option<CompletedTransaction>,
}

/// One replica of one partition. See the crate documentation.
#[derive(Clone, Debug)]
pub struct Replica {
    local: BrokerId,
    config: ReplicaConfig,
    lifecycle: lifecycle::Lifecycle,
    role: Role,
    leader_epoch: LeaderEpoch,
    /// The assignment that the role comes from.
    assignment: Option<Assignment>,
    /// The ISR and the ELR in the latest metadata image. An AlterPartition response lacks the ELR.
    electable: Vec<BrokerId>,
    log: LogOffsets,
    high_watermark: Offset,
    /// The offset after the last record that may belong to a transaction.
    transactional_end: Offset,
    /// The number of truncations since the log was opened.
    truncations: u64,
    /// Set while a reassignment adds this replica, and it is outside the ISR.
    initial_copy: Option<initial_copy::InitialCopy>,
    producers: ProducerStates,
    /// `None` until the first transaction, and empty unless this replica is the leader.
    verifications: Option<Box<Verifications>>,
    /// The brokers eligible for the ISR.
    active: Arc<ActiveBrokers>,
    /// The replicas whose log directories the controller has marked as slow.
    slow_replicas: Vec<BrokerId>,
    damage: Damage,
    /// Whether the replica has followed a leader, or has led, since its log was opened. Until then
    /// the log may come from a disk that was rolled back.
    is_vouched_for: bool,
    /// Set if the topic is tiered.
    tier: Option<Box<Tier>>,
    /// Set if the topic is or was a mirror.
    mirror: Option<Box<Mirror>>,
}

impl Replica {
    /// Creates a replica for an opened log, with no leader yet. `high_watermark` comes from the
    /// checkpoint and is clamped to the log, since a crash may have left it out of range.
    #[must_use]
    pub fn open(
        local: BrokerId,
        config: ReplicaConfig,
        log: LogOffsets,
        high_watermark: Offset,
        producers: ProducerStates,
    ) -> Self {
        // Only a marker gives a producer a coordinator epoch.
        let has_transactions = producers.active_producers().any(|producer| {
            producer.transaction_first_offset.is_some() || producer.coordinator_epoch >= 0
        });

        let mut replica = Self {
            local,
            config,
            role: Role::Follower { leader: None },
            leader_epoch: LeaderEpoch::default(),
            lifecycle: lifecycle::Lifecycle::default(),
            assignment: None,
            electable: Vec::new(),
            log,
            high_watermark: high_watermark.max(log.log_start_offset).min(log.log_end_offset),
            transactional_end: if has_transactions { log.log_end_offset } else { Offset(0) },
            truncations: 0,
            initial_copy: None,
            producers: ProducerStates::new(),
            verifications: None,
            active: Arc::default(),
            slow_replicas: Vec::new(),
            damage: Damage::default(),
            is_vouched_for: false,
            tier: None,
            mirror: None,
        };

        replica.set_producers(producers);
        replica.assert_invariants();
        replica
    }

    /// `min.insync.replicas`, capped at the replication factor. 1 if this replica is not the
    /// leader.
    #[must_use]
    pub fn effective_min_insync_replicas(&self) -> usize {
        let replicas = self.leader().map_or(1, Leader::replication_factor);
        effective_min_insync_replicas(self.min_insync_replicas(), replicas)
    }

    /// `min.insync.replicas`, or else the default for the leader's replication factor.
    fn min_insync_replicas(&self) -> usize {
        let replicas = self.leader().map_or(1, Leader::replication_factor);
        match self.config.min_insync_replicas {
            Some(configured) => configured,
            None if bug!(UnsetMinIsrIsOne) => 1,
            None => metadata::replication::default_min_insync_replicas(replicas),
        }
    }

    /// The current role.
    #[must_use]
    pub fn role(&self) -> &Role {
        &self.role
    }

    /// The leader state, if this replica is the leader.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn leader(&self) -> Result<&Leader, ErrorCode> {
        match &self.role {
            Role::Leader(leader) => Ok(leader),
            Role::Follower { .. } if self.phase() == Phase::Failed => {
                Err(ErrorCode::KafkaStorageError)
            }
            Role::Follower { .. } => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// The partition's current leader epoch; -1 before the first assignment.
    #[must_use]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The partition epoch of the latest assignment.
    #[must_use]
    pub fn partition_epoch(&self) -> Option<PartitionEpoch> {
        self.assignment.as_ref().map(|assignment| assignment.partition_epoch)
    }

    /// The assignment that the role comes from.
    pub fn assignment(&self) -> Option<&Assignment> {
        self.assignment.as_ref()
    }

    /// The records that this replica knows it lacks.
    pub fn damage(&self) -> &Damage {
        &self.damage
    }

    pub fn damage_mut(&mut self) -> &mut Damage {
        &mut self.damage
    }

    /// Whether the records from `offset` on are uncommitted, and another leader may truncate them.
    /// Their damage then needs no copy, and no operator.
    ///
    /// A leader needs a successor for that: an ISR member, or a follower that can join the ISR
    /// without these records.
    #[must_use]
    pub fn may_be_truncated_from(&self, offset: Offset) -> bool {
        let has_successor =
            |leader: &Leader| leader.isr().len() > 1 || offset >= leader.epoch_start_offset();
        offset >= self.high_watermark && self.leader().ok().is_none_or(has_successor)
    }

    /// `None` unless the topic is tiered.
    pub fn tier(&self) -> Option<&Tier> {
        self.tier.as_deref()
    }

    pub fn tier_mut(&mut self) -> Option<&mut Tier> {
        self.tier.as_deref_mut()
    }

    /// The tier, or [`Refusal::NotLeader`] once `term` has ended.
    pub fn tier_in(&self, term: &Term) -> Result<&Tier, Refusal> {
        self.tier().filter(|tier| tier.is_in(term)).ok_or(Refusal::NotLeader)
    }

    /// `None` unless the topic is or was a mirror.
    pub fn mirror(&self) -> Option<&Mirror> {
        self.mirror.as_deref()
    }

    /// The partition's log start offset, in whichever tier it lies.
    pub fn log_start_offset(&self) -> Offset {
        self.tier().map_or(self.log.log_start_offset, Tier::log_start_offset)
    }

    /// The log's start, end and synced offsets.
    #[must_use]
    pub fn log(&self) -> LogOffsets {
        self.log
    }

    /// The offset after the last record that this replica knows to be committed.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// The first offset of a transaction that is open or whose marker isn't replicated, capped at
    /// the high watermark.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        // In a mirror, a skipped range may have held the abort marker of an earlier transaction.
        let before_gap = self.producers.unstable_until_deleted().map(|offsets| offsets.start);
        let first_unstable = before_gap
            .or_else(|| self.producers.first_unstable_offset())
            .unwrap_or(self.high_watermark);

        first_unstable.max(self.log.log_start_offset).min(self.high_watermark)
    }

    /// The offset up to which this replica may acknowledge records: to producers as a leader, to
    /// the leader as a follower.
    #[must_use]
    pub fn acknowledged_end(&self) -> Offset {
        let LogOffsets { synced_end, log_end_offset, .. } = self.log;
        let is_copy_unsynced = self.initial_copy.is_some_and(|copy| copy.needs_sync(synced_end));
        let must_sync = self.config.acknowledge_synced
            || is_copy_unsynced
            || synced_end < self.transactional_end;
        if must_sync { synced_end } else { log_end_offset }
    }

    /// The producer state.
    #[must_use]
    pub fn producers(&self) -> &ProducerStates {
        &self.producers
    }

    /// Replaces the producer state with one that was replayed from the same log, after its repair.
    pub fn producers_replayed(&mut self, producers: ProducerStates) -> Option<Advance> {
        let before = self.visible_offsets();
        self.set_producers(producers);
        self.maybe_increment_high_watermark(before)
    }

    fn set_producers(&mut self, producers: ProducerStates) {
        self.producers = producers;
        self.producers.set_first_local_epoch(self.config.first_local_epoch);
        self.producers.on_log_start_moved(self.log.log_start_offset);
        self.producers.on_high_watermark_updated(self.high_watermark);
    }

    /// Removes producers idle for longer than `producer.id.expiration.ms`, except those that wrote
    /// at or after `active_from`. Also drops abandoned verifications.
    pub fn expire_producers(&mut self, now: Timestamp, expiration_ms: i64, active_from: Offset) {
        self.producers.expire(now, expiration_ms, active_from);
        if let Some(verifications) = &mut self.verifications {
            verifications.expire(now);
        }
    }

    /// Records that a batch was written at the log end. For a control batch, `marker` is its
    /// transaction marker.
    pub fn appended(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTransactionMarker>,
    ) -> Appended {
        let log_end_offset = self.log.log_end_offset;
        match self.role {
            Role::Leader(_) if !self.producers.is_mirrored(header) => {
                assert_eq!(
                    header.base_offset, log_end_offset,
                    "a leader must append at the log end"
                );
                assert_eq!(header.partition_leader_epoch, self.leader_epoch);
            }
            // A follower or a mirror may see offset gaps, because it may copy a compacted log.
            _ => assert!(header.base_offset >= log_end_offset, "offsets must increase"),
        }

        let before = self.visible_offsets();
        self.log.log_end_offset = header.next_offset();
        if header.attributes.is_transactional() {
            self.transactional_end = self.log.log_end_offset;
        }

        // A follower keeps the producer state too, so that it can detect duplicates once elected.
        let is_leader = matches!(self.role, Role::Leader(_));
        let completed = if is_leader || !bug!(ProducerStateNotRebuilt) {
            self.producers.replay(header, marker)
        } else {
            None
        };

        // A marker voids the producer's guard, and an open transaction needs none.
        if header.attributes.is_transactional()
            && let Some(verifications) = &mut self.verifications
        {
            verifications.end(header.producer_id);
        }

        if completed.is_some() && bug!(LastStableOffsetMovesOnAppend) {
            self.producers.on_high_watermark_updated(self.log.log_end_offset);
        }

        // A leader that is alone in the ISR may commit the batch at once.
        let advance = self.maybe_increment_high_watermark(before);
        Appended { advance, completed }
    }

    /// Records that the log is synced up to `synced_end`.
    pub fn synced(&mut self, synced_end: Offset) -> Option<Advance> {
        let before = self.visible_offsets();
        self.log.synced_end = self.log.synced_end.max(synced_end);
        self.maybe_increment_high_watermark(before)
    }

    /// The result of a delayed produce, or `None` while it must keep waiting.
    ///
    /// An error here comes after the append, so the records may still be committed.
    #[must_use]
    pub fn completion(&self, wait: &ProduceWait) -> Option<Result<(), ErrorCode>> {
        let leader = match self.leader() {
            Ok(leader) => leader,
            Err(error) => {
                sometimes!("a leader is deposed while a produce waits");
                return Some(Err(error));
            }
        };

        // After a leader election, the batch may have been truncated and replaced by another.
        if wait.leader_epoch != self.leader_epoch {
            sometimes!("a leader starts a new epoch while a produce waits");
            return Some(Err(ErrorCode::NotLeaderOrFollower));
        }

        match wait.acks {
            Acks::None => Some(Ok(())),
            Acks::Leader if self.config.is_leader_ack_synced && self.log.synced_end < wait.end => {
                None
            }
            Acks::Leader => Some(Ok(())),
            Acks::All if self.high_watermark < wait.end && !bug!(AckBeforeReplication) => None,
            // The ISR may have shrunk since the append.
            Acks::All
                if !leader.has_min_isr(self.min_insync_replicas())
                    && !bug!(MinIsrCheckedOnlyOnAppend) =>
            {
                sometimes!("a produce gets NOT_ENOUGH_REPLICAS_AFTER_APPEND");
                Some(Err(ErrorCode::NotEnoughReplicasAfterAppend))
            }
            Acks::All => Some(Ok(())),
        }
    }

    /// Captures the bounds of a read atomically. The caller checks with
    /// [`Replica::check_leader_epoch`] and [`Replica::admit`] whether this replica may serve it.
    #[must_use]
    pub fn read_bounds(&self, up_to: FetchIsolation) -> ReadBounds {
        // A follower reads only the local log.
        let is_local = up_to == FetchIsolation::LogEnd;
        let log_start_offset =
            if is_local { self.log.log_start_offset } else { self.log_start_offset() };

        let log_end_offset = self.log.log_end_offset;
        let high_watermark = self.high_watermark;
        let last_stable_offset = self.last_stable_offset();
        let up_to = match up_to {
            FetchIsolation::LogEnd => log_end_offset,
            FetchIsolation::ReadUncommitted => high_watermark,
            FetchIsolation::ReadCommitted if bug!(ReadCommittedUpToHighWatermark) => high_watermark,
            FetchIsolation::ReadCommitted => last_stable_offset,
        };

        ReadBounds {
            log_start_offset,
            log_end_offset,
            high_watermark,
            last_stable_offset,
            up_to,
            leader_epoch: self.leader_epoch,
        }
    }

    /// Sets the topic configuration without moving the high watermark, for a change that arrives
    /// together with an assignment. The caller applies that assignment next.
    pub fn stage_config(&mut self, config: ReplicaConfig) {
        self.config = config;
        self.producers.set_first_local_epoch(config.first_local_epoch);
    }

    /// Starts, updates or ends the tier and the mirror. Returns whether the remote log was added,
    /// removed or replaced. The caller runs [`Replica::update_role`] next.
    pub fn set_features(&mut self, config: &TopicConfig) -> bool {
        match (&mut self.mirror, &config.mirror) {
            (Some(mirror), Some(record)) => mirror.update(record),
            (None, Some(record)) => self.mirror = Some(Box::new(Mirror::new(record))),
            (_, None) => self.mirror = None,
        }

        // `close` has dropped the tier, and a later configuration must not bring it back.
        let remote_log = config.remote_log.as_ref().filter(|_| self.phase() != Phase::Closed);
        let current_generation = self.tier().map(|tier| tier.log().generation);
        let has_changed = current_generation != remote_log.map(|log| log.generation);
        if has_changed {
            self.tier = remote_log.map(|log| Box::new(Tier::new(log)));
        }
        has_changed
    }

    /// Applies a changed topic configuration.
    pub fn update_config(&mut self, config: ReplicaConfig) -> Option<Advance> {
        let before = self.visible_offsets();
        self.stage_config(config);
        self.maybe_increment_high_watermark(before)
    }

    /// Records that the log was deleted below `log_start_offset`, which must not exceed the high
    /// watermark.
    pub fn log_start_moved(&mut self, log_start_offset: Offset) -> Option<Advance> {
        let before = self.visible_offsets();
        self.log.log_start_offset = self.log.log_start_offset.max(log_start_offset);
        self.producers.on_log_start_moved(self.log.log_start_offset);
        self.maybe_increment_high_watermark(before)
    }

    fn leader_mut(&mut self) -> Result<&mut Leader, ErrorCode> {
        // `leader` chooses the error code, which depends on the phase.
        self.leader()?;
        match &mut self.role {
            Role::Leader(leader) => Ok(leader),
            _ => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    fn assert_invariants(&self) {
        let LogOffsets { log_start_offset, log_end_offset, synced_end } = self.log;
        assert!(log_start_offset <= self.high_watermark, "high watermark below the log start");
        assert!(self.high_watermark <= log_end_offset, "high watermark beyond the log end");
        assert!(synced_end <= log_end_offset, "synced offset beyond the log end");
    }
}
