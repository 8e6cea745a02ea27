//! The state under a partition's lock: the replica, the log and the waiting requests.

mod invariants;

use std::{sync::Arc, time::Duration};

use base::runtime::observer::{Event, ReplicaId};
use metadata::config::TopicConfig;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::fetch::PartitionData,
    bug,
    records::{BatchHeader, EndTransactionMarker},
};
use replica::{
    Advance, Assignment, CompletedTransaction, FetchPosition, LogOffsets, ProducerStates, Replica,
    ReplicaConfig, Role, Transition, Truncation,
};
use storage::{AbortedTxn, DeletionJob, Log, LogConfig, RollJob, SyncJob, read_marker};
use tokio::time::Instant;

use super::{
    FetchIsolation, ReplicaObserver,
    fetch::{
        read_ahead::ReadAhead, session_watch::IdleFollowers, tail_cache::UnreplicatedBatches,
        uncommitted_sizes::UncommittedBatches, waiter::FetchWaiters,
    },
    follower::changed_partitions::Fetchers,
    mirror::MirrorState,
    produce::{ack_queue::AckQueue, queued_appends::QueuedAppends},
    tier::Tier,
};
use crate::sync::Notify;

#[derive(Debug)]
pub(crate) struct PartitionState {
    pub(crate) replica: Replica,
    pub(crate) log: Log,
    pub(crate) config: Arc<TopicConfig>,
    /// The latest assignment from the controller.
    pub(super) assignment: Option<Assignment>,
    /// The ISR and the ELR in the latest metadata image. An AlterPartition response lacks the ELR.
    pub(super) electable: Vec<BrokerId>,
    /// The latest assignment that arrived during a truncation.
    pub(super) deferred_assignment: Option<Assignment>,
    pub(super) damage: super::maintenance::damage::DamageState,
    /// Set if the topic is tiered.
    pub(super) tier: Option<Box<Tier>>,
    /// Set if the topic is or was a mirror.
    pub(super) mirror: Option<Box<MirrorState>>,
    pub(super) queued: QueuedAppends,
    pub(super) observer: ReplicaObserver,
    pub(super) acks: AckQueue,
    /// Consumer fetches, which wait for the high watermark to advance.
    pub(super) consumers: FetchWaiters,
    /// `read_committed` fetches, which wait for the last stable offset to advance.
    pub(super) stable_consumers: FetchWaiters,
    /// Follower fetches, which wait for appends and for a higher high watermark.
    pub(super) followers: FetchWaiters,
    pub(super) idle_followers: IdleFollowers,
    pub(super) fetchers: Fetchers,
    uncommitted: UncommittedBatches,
    pub(super) unreplicated: UnreplicatedBatches,
    pub(super) read_ahead: Option<ReadAhead>,
    pub(super) opened_at: Instant,
    observed_high_watermark: Offset,
    observed_last_stable_offset: Offset,
    /// The high watermark that the log directory has for its next checkpoint; -1 if it is unknown.
    pub(super) staged_high_watermark: Offset,
    /// Whether the partition is listed for the periodic checks.
    pub(super) has_requested_checks: bool,
    /// On a follower: the high watermark in the leader's latest response.
    pub(super) leader_high_watermark: Option<Offset>,
    /// The same with that leader's epoch, kept after a leader change: it bounds the loss of an
    /// unclean election.
    pub(super) last_leader_high_watermark: Option<(LeaderEpoch, Offset)>,
    /// Notified when a sync ends, or the replica goes offline.
    sync_ended: Arc<Notify>,
    /// Whether the last sync failed, usually on a full disk.
    has_sync_failed: bool,
    /// The time of the first append that no sync has started for. `flush.ms` counts from it.
    unsynced_since: Option<Instant>,
    seed: u64,
    /// The log end offset at the last check for expired producers.
    pub(super) producers_expired_at: Offset,
    /// Whether the log is being copied to another log directory.
    pub(super) is_compaction_paused: bool,
    /// Whether the log is switching to that copy, which renames its directory.
    pub(super) is_switching: bool,
    /// Whether the log was closed or deleted. Its file names may then belong to another log.
    is_retired: bool,
}

impl PartitionState {
    /// `seed` is the one that was passed to [`log_config`] when the log was opened.
    pub(crate) fn new(
        replica: Replica,
        log: Log,
        config: Arc<TopicConfig>,
        seed: u64,
        observer: ReplicaObserver,
    ) -> Self {
        let LogOffsets { log_start_offset, log_end_offset, synced_end } = replica.log();
        let high_watermark = replica.high_watermark();
        observer.emit(&Event::Opened { log_start_offset, log_end_offset, high_watermark });
        observer.emit(&Event::Synced { synced_end });
        Self {
            observed_high_watermark: high_watermark,
            observed_last_stable_offset: replica.last_stable_offset(),
            staged_high_watermark: Offset(-1),
            has_requested_checks: false,
            leader_high_watermark: None,
            last_leader_high_watermark: None,
            tier: config.remote_log.as_ref().map(Tier::new),
            mirror: config.mirror.as_ref().map(MirrorState::new),
            replica,
            log,
            config,
            assignment: None,
            electable: Vec::new(),
            deferred_assignment: None,
            damage: super::maintenance::damage::DamageState::default(),
            queued: QueuedAppends::default(),
            observer,
            acks: AckQueue::default(),
            consumers: FetchWaiters::default(),
            stable_consumers: FetchWaiters::default(),
            followers: FetchWaiters::default(),
            idle_followers: IdleFollowers::new(),
            fetchers: Fetchers::default(),
            uncommitted: UncommittedBatches::default(),
            unreplicated: UnreplicatedBatches::default(),
            read_ahead: None,
            opened_at: Instant::now(),
            sync_ended: Arc::default(),
            has_sync_failed: false,
            unsynced_since: None,
            seed,
            producers_expired_at: Offset(0),
            is_compaction_paused: false,
            is_switching: false,
            is_retired: false,
        }
    }

    /// The time since the replica was opened, which is the clock of its state machine.
    pub(super) fn age(&self) -> Duration {
        self.opened_at.elapsed()
    }

    /// See [`Log::begin_roll_for`].
    pub(super) fn begin_roll_for(
        &mut self,
        headers: &[BatchHeader],
        now: Timestamp,
    ) -> Option<RollJob> {
        let producers = self.replica.producers();
        self.log.begin_roll_for(headers, now, || producers.entries().collect())
    }

    /// See [`Log::begin_roll`].
    pub(super) fn begin_roll(&mut self, now: Timestamp) -> Option<RollJob> {
        self.log.begin_roll(now, self.replica.producers().entries().collect())
    }

    /// Appends a producer's batch and updates the replica. [`Log::can_append`] must have allowed
    /// it.
    pub(super) fn append_as_leader(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        marker: Option<EndTransactionMarker>,
        now: Timestamp,
    ) -> Result<(), storage::Error> {
        self.record_idle_fetches();
        let producers = self.replica.producers();
        self.log.append(batch, header, now, || producers.entries().collect())?;
        let appended = self.replica.appended(header, marker);
        self.index_if_aborted(appended.completed);
        self.on_appended(header, true);
        self.followers.progress_in_turn(batch.len());
        self.complete_delayed_requests(appended.advance);
        Ok(())
    }

    /// Whether the response to a fetch from this position still applies.
    pub(super) fn is_fetch_current(&self, position: &FetchPosition) -> bool {
        self.is_in_use()
            && !self.log.is_truncating()
            && self.replica.can_apply_fetch_response(position)
    }

    /// Appends batches from the leader or from a mirror's source, and updates the replica.
    /// [`Log::can_append`] must have allowed them.
    pub(super) fn append_fetched(
        &mut self,
        bytes: &[u8],
        headers: &[BatchHeader],
        now: Timestamp,
    ) -> Result<(), storage::Error> {
        let producers = self.replica.producers();
        self.log.append_fetched(bytes, headers, now, || producers.entries().collect())?;
        let (mut rest, as_leader) = (bytes, self.replica.leader().is_ok());
        for header in headers {
            let batch =
                rest.split_off(..header.size_in_bytes()).expect("the log checked the sizes");
            let marker = read_marker(header, batch).expect("fetched markers are validated");
            let appended = self.replica.appended(header, marker);
            self.index_if_aborted(
                appended.completed.filter(|_| !bug!(FollowerSkipsTransactionIndex)),
            );
            self.on_appended(header, as_leader);
            self.complete_delayed_requests(appended.advance);
        }
        Ok(())
    }

    /// Applies the high watermark and log start offset of a fetch response, after its batches.
    pub(super) fn apply_leader_offsets(
        &mut self,
        data: &PartitionData,
    ) -> Result<(), storage::Error> {
        self.leader_high_watermark = Some(data.high_watermark);
        self.last_leader_high_watermark = Some((self.replica.leader_epoch(), data.high_watermark));
        let advance = self.replica.update_high_watermark_from_leader(data.high_watermark);
        self.complete_delayed_requests(advance);
        // Follow the leader's log start offset, but never past the local high watermark.
        let start = data.log_start_offset.min(self.replica.high_watermark());
        if start > self.log.log_start_offset() {
            self.log.advance_log_start_offset(start)?;
            self.log_start_moved();
        }
        Ok(())
    }

    fn index_if_aborted(&mut self, completed: Option<CompletedTransaction>) {
        let producers = self.replica.producers();
        if let Some(aborted) = completed.and_then(|completed| index_entry(producers, &completed)) {
            self.log.index_aborted(aborted);
        }
    }

    fn on_appended(&mut self, header: &BatchHeader, as_leader: bool) {
        if !self.log.awaits_journal() {
            self.unsynced_since.get_or_insert_with(Instant::now);
        }
        self.uncommitted.appended(header);
        let leader_epoch = self.replica.leader_epoch();
        self.observer.emit(&Event::Appended { header, as_leader, leader_epoch });
    }

    /// Returns the working copy of the log to truncate.
    pub(super) fn begin_truncation(&mut self, truncation: Truncation) -> Log {
        let from = match truncation {
            Truncation::To(offset) => offset,
            Truncation::FullyAndStartAt(_) => self.log.log_start_offset(),
        };
        self.observer.emit(&Event::Truncating { from });
        self.staged_high_watermark = Offset(-1);
        self.mark_changed();
        self.log.begin_truncation()
    }

    /// Updates the replica after a truncation, with the producer state of the remaining log.
    pub(super) fn truncated(&mut self, states: ProducerStates) {
        let start = self.replica.log().log_start_offset;
        self.replica.truncated(log_offsets(&self.log), states);
        self.observer.emit(&Event::Truncated { log_end_offset: self.log.log_end_offset() });
        let log_start_offset = self.log.log_start_offset();
        if log_start_offset != start {
            self.observer.emit(&Event::LogStartMoved { log_start_offset });
        }
        self.emit_high_watermark();
        self.observed_last_stable_offset = self.replica.last_stable_offset();
        self.mark_changed();
    }

    /// Replaces the producer state, after the repair of a hole that its replay had crossed.
    pub(super) fn producers_replayed(&mut self, states: ProducerStates) {
        let advance = self.replica.producers_replayed(states);
        self.mark_changed();
        self.complete_delayed_requests(advance);
    }

    /// Advances the log start offset to a committed offset. Followers learn it from their next
    /// fetch response.
    pub(super) fn advance_log_start_offset(
        &mut self,
        offset: Offset,
    ) -> Result<(), storage::Error> {
        self.log.advance_log_start_offset(offset)?;
        self.log_start_moved();
        Ok(())
    }

    fn log_start_moved(&mut self) {
        let log_start_offset = self.log.log_start_offset();
        if log_start_offset == self.replica.log().log_start_offset {
            return;
        }
        self.observer.emit(&Event::LogStartMoved { log_start_offset });
        let advance = self.replica.log_start_moved(log_start_offset);
        self.mark_changed();
        self.complete_delayed_requests(advance);
    }

    /// Whether any appended record needs a sync before it may be acknowledged.
    pub(super) fn is_acknowledgement_pending(&self) -> bool {
        let pending = self.replica.acknowledged_end() < self.replica.log().log_end_offset;
        pending && self.is_in_use() && !self.is_offline()
    }

    /// Whether an acknowledgement needs a sync of this log, and not only of the journal.
    pub(super) fn is_acknowledgement_awaiting_sync(&self) -> bool {
        self.is_acknowledgement_pending() && self.log.offsets_awaiting_sync() > 0
    }

    /// Whether the next fetch must wait, because its offset would acknowledge unsynced records.
    /// Always false on a leader, which does not fetch and may have unsynced records at any time.
    pub(super) fn is_fetch_blocked_on_sync(&self) -> bool {
        self.replica.leader().is_err() && self.is_acknowledgement_pending()
    }

    pub(super) fn sync_ended(&self) -> &Arc<Notify> {
        &self.sync_ended
    }

    /// Whether a sync is due: by `flush.messages`, by `flush.ms`, for a closed segment, for the amount
    /// of journaled records, or to move transaction index entries out of memory.
    pub(super) fn is_sync_due(&self) -> bool {
        let too_many =
            self.config.flush_messages.is_some_and(|max| self.log.offsets_awaiting_sync() >= max);
        // A closed segment is synced promptly, so that recovery never scans more than one segment.
        too_many
            || self.log.has_unsynced_closed_segment()
            || self.log.is_transaction_index_sync_due()
            || self.log.is_journaled_sync_due()
            || self.is_flush_interval_exceeded()
    }

    /// Whether a periodic task has to checkpoint the high watermark, report a failure, or start a sync.
    pub(super) fn needs_periodic_check(&self) -> bool {
        self.is_in_use()
            && (self.staged_high_watermark != self.replica.high_watermark()
                || self.is_offline()
                || self.is_acknowledgement_pending()
                || (self.unsynced_since.is_some() && self.config.flush_interval.is_some()))
    }

    /// Whether the oldest unsynced record is older than `flush.ms` allows.
    pub(super) fn is_flush_interval_exceeded(&self) -> bool {
        let (Some(since), Some(max)) = (self.unsynced_since, self.config.flush_interval) else {
            return false;
        };
        since.elapsed() >= max
    }

    /// Whether the log has records that a power failure would lose.
    pub(super) fn has_unsynced(&self) -> bool {
        self.log.durable_end() < self.log.log_end_offset()
    }

    /// Returns the sync job, if there is anything to sync.
    pub(super) fn begin_sync(&mut self) -> Option<SyncJob> {
        self.unsynced_since = None;
        self.has_sync_failed = false;
        self.log.begin_sync()
    }

    /// Records a sync that failed on a full or broken disk. Wakes the waiters, because the retry
    /// may be far off.
    pub(super) fn sync_failed(&mut self) {
        if !self.is_offline() {
            self.unsynced_since.get_or_insert_with(Instant::now);
        }
        self.has_sync_failed = true;
        self.sync_ended.notify_waiters();
    }

    pub(super) fn has_sync_failed(&self) -> bool {
        self.has_sync_failed
    }

    /// Updates the replica after a successful sync.
    pub(super) fn synced(&mut self) {
        let synced_end = self.log.recovery_point();
        let advance = self.replica.synced(synced_end);
        self.observer.emit(&Event::Synced { synced_end });
        self.sync_ended.notify_waiters();
        self.complete_delayed_requests(advance);
        // The journal may already have the records that follow.
        self.journal_synced();
    }

    /// Updates the replica with the records that are durable through the journal.
    pub(super) fn journal_synced(&mut self) {
        self.log.update_durable_end();
        let synced_end = self.log.durable_end();
        if synced_end > self.replica.log().synced_end {
            let advance = self.replica.synced(synced_end);
            self.observer.emit_journaled(synced_end);
            self.sync_ended.notify_waiters();
            self.complete_delayed_requests(advance);
        }
    }

    /// Whether the latest assignment has all replicas in the ISR.
    pub(super) fn is_fully_replicated(&self) -> bool {
        let assignment = self.assignment.as_ref();
        assignment.is_some_and(|assigned| assigned.isr.len() == assigned.replicas.len())
    }

    /// Applies an assignment: first the role, then the leader epoch cache, before any append in the
    /// new epoch. Returns false if the assignment is not newer than the current one.
    pub(super) fn assign(&mut self, assignment: &Assignment) -> bool {
        let (partition_epoch, leader_epoch) =
            (self.replica.partition_epoch(), self.replica.leader_epoch());
        self.record_idle_fetches();
        let assigned = self.replica.assign(assignment, self.age());
        if self.replica.partition_epoch() == partition_epoch {
            return false;
        }
        self.assignment = Some(assignment.clone());
        self.observer.emit(&Event::Assigned(assignment));
        self.mark_changed();
        if let Transition::LeaderEpochStarted { leader_epoch, start_offset } = assigned.transition
            && !self.is_read_only()
        {
            self.log.assign_epoch(leader_epoch, start_offset);
        }
        if self.replica.leader_epoch() != leader_epoch || self.replica.leader().is_err() {
            self.queued.clear();
            self.unreplicated.clear();
        }
        if assigned.transition != Transition::None {
            // Waiting fetches must see the new role, as they may have to go to another leader.
            self.wake_all_fetches();
            self.leader_high_watermark = None;
        }
        self.complete_delayed_requests(assigned.advance);
        true
    }

    /// Ends the current role without taking another, and fails the requests that wait for it.
    pub(super) fn resign(&mut self) {
        self.replica.resign();
        self.queued.clear();
        self.unreplicated.clear();
        self.leader_high_watermark = None;
        self.mark_changed();
        self.wake_all_fetches();
        self.complete_delayed_requests(None);
    }

    pub(super) fn configure(&mut self, config: Arc<TopicConfig>) {
        self.log.set_config(log_config(&config, self.seed));
        let advance = self.replica.update_config(replica_config(&config));
        self.config = config;
        self.mark_changed();
        self.complete_delayed_requests(advance);
    }

    /// The end offset of a leader epoch, or (-1, -1) if the log cannot determine it. The current
    /// epoch ends at the log end offset, even if it has no records.
    pub(super) fn epoch_end_offset(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        if epoch == self.replica.leader_epoch() {
            return (epoch, self.log.log_end_offset());
        }
        let end = self.log.epoch_end_offset(epoch).or_else(|| self.end_of_later_epoch(epoch));
        end.unwrap_or((LeaderEpoch(-1), Offset(-1)))
    }

    /// See [`Log::begin_deletion`].
    pub(super) fn begin_deletion(
        &mut self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<Option<DeletionJob>, storage::Error> {
        let job = self.log.begin_deletion(now, last_stable_offset)?;
        self.log_start_moved();
        Ok(job)
    }

    /// Whether the log's files may be changed. After a failure, only recovery may touch them.
    pub(super) fn is_writable(&self) -> bool {
        self.is_in_use() && !self.is_offline()
    }

    /// Whether the log is neither closed nor deleted.
    pub(super) fn is_in_use(&self) -> bool {
        !self.is_retired
    }

    /// Whether the replica is offline: it has failed, or was closed or deleted.
    pub(super) fn is_offline(&self) -> bool {
        *self.replica.role() == Role::Offline
    }

    /// Takes the replica offline after a storage failure or a panic, until it is reopened.
    pub(super) fn take_offline(&mut self) {
        self.go_offline(ErrorCode::KafkaStorageError);
    }

    /// Takes only this replica offline, after a change of its files has failed halfway.
    pub(super) fn take_offline_until_recovery(&mut self) {
        protocol::sometimes!("a replica is offline until its recovery");
        self.take_offline();
    }

    /// Applies the completed part of a swap of segments.
    pub(super) fn finish_swap(&mut self, job: &storage::SwapJob) {
        self.log.finish_swap(job);
        if job.needs_recovery() {
            self.take_offline_until_recovery();
        }
    }

    /// Marks the log as closed or deleted, and fails the waiting requests with `error`.
    pub(super) fn retire(&mut self, error: ErrorCode) {
        self.is_retired = true;
        self.tier = None;
        self.go_offline(error);
    }

    fn go_offline(&mut self, error: ErrorCode) {
        if !self.is_offline() {
            self.observer.emit(&Event::Closed);
        }
        self.replica.mark_offline();
        self.update_tier_role();
        self.queued.clear();
        self.unreplicated.clear();
        self.acks.fail(error);
        self.mark_changed();
        self.wake_all_fetches();
        self.sync_ended.notify_waiters();
    }

    pub(super) fn fetch_waiters(&mut self, isolation: FetchIsolation) -> &mut FetchWaiters {
        match isolation {
            FetchIsolation::LogEnd => &mut self.followers,
            FetchIsolation::ReadUncommitted => &mut self.consumers,
            FetchIsolation::ReadCommitted => &mut self.stable_consumers,
        }
    }

    /// Reports a change other than new records to the fetch sessions and the replica fetchers, which
    /// look only at the partitions that report one.
    pub(super) fn mark_changed(&mut self) {
        self.consumers.mark_changed();
        self.stable_consumers.mark_changed();
        self.followers.mark_changed();
        let ReplicaId { topic, partition, .. } = self.observer.replica_id;
        self.fetchers.mark((topic, partition));
    }

    fn wake_all_fetches(&mut self) {
        self.consumers.wake_all();
        self.stable_consumers.wake_all();
        self.followers.wake_all();
    }

    /// Handles a possible high watermark advance that was not caused by a local append.
    pub(super) fn on_external_advance(&mut self, advance: Option<Advance>) {
        self.complete_delayed_requests(advance);
    }

    /// Completes the waiting produce requests that can be, and notifies the waiting fetches if the
    /// high watermark or the last stable offset advanced.
    fn complete_delayed_requests(&mut self, advance: Option<Advance>) {
        let before = self.observed_high_watermark;
        if advance.is_some() {
            self.emit_high_watermark();
        }
        let (replica, observer) = (&self.replica, &self.observer);
        self.acks.progress(|wait| {
            let completion = replica.completion(wait);
            if completion == Some(Ok(())) {
                observer.emit_acknowledged(replica, wait);
            }
            completion
        });
        let Some(Advance { high_watermark, last_stable_offset }) = advance else { return };
        self.unreplicated.release_committed(high_watermark);
        let bytes = self.uncommitted.advance(before, high_watermark);
        self.consumers.progress_or_wake(bytes);
        let stable_before =
            std::mem::replace(&mut self.observed_last_stable_offset, last_stable_offset);
        if last_stable_offset != stable_before {
            // The same bytes became stable only if no transaction was or is in the way.
            let is_same_range = (stable_before, last_stable_offset) == (before, high_watermark);
            self.stable_consumers.progress_or_wake(bytes.filter(|_| is_same_range));
        } else {
            self.stable_consumers.mark_changed();
        }
        self.followers.notify_high_watermark();
        self.follow_source_start();
    }

    fn emit_high_watermark(&mut self) {
        let high_watermark = self.replica.high_watermark();
        if std::mem::replace(&mut self.observed_high_watermark, high_watermark) != high_watermark {
            let as_leader = self.replica.leader().is_ok();
            let leader_epoch = self.replica.leader_epoch();
            self.observer.emit(&Event::HighWatermark { high_watermark, as_leader, leader_epoch });
        }
    }
}

/// The transaction index entry of a transaction that `producers` has just completed; `None` if it
/// was committed.
pub(crate) fn index_entry(
    producers: &ProducerStates,
    completed: &CompletedTransaction,
) -> Option<AbortedTxn> {
    (!completed.committed).then(|| AbortedTxn {
        producer_id: completed.producer_id,
        first_offset: completed.first_offset,
        last_offset: completed.last_offset,
        last_stable_offset: producers.last_stable_offset(completed),
    })
}

/// The log's offsets, in the form that the replica takes.
pub(crate) fn log_offsets(log: &Log) -> LogOffsets {
    LogOffsets {
        log_start_offset: log.log_start_offset(),
        log_end_offset: log.log_end_offset(),
        synced_end: log.recovery_point(),
    }
}

/// The log's part of a topic's configuration. `seed` is a random number that selects this log's
/// roll jitter, from 0 to `segment.jitter.ms`, and the ids of its journal entries.
pub(crate) fn log_config(config: &TopicConfig, seed: u64) -> LogConfig {
    let jitter_max = config.segment_jitter_ms.min(config.segment_ms);
    let jitter_max = u64::try_from(jitter_max).unwrap_or(0).saturating_add(1);
    let segment_jitter_ms =
        i64::try_from(seed % jitter_max).expect("the jitter is at most segment.jitter.ms, an i64");
    // The leader applies a tiered topic's retention to both tiers.
    let is_tiered = config.remote_log.is_some();
    LogConfig {
        segment_bytes: config.segment_bytes,
        segment_ms: config.segment_ms,
        segment_jitter_ms,
        segment_index_bytes: config.segment_index_bytes,
        index_interval_bytes: config.index_interval_bytes,
        retention_ms: config.retention_ms,
        retention_bytes: config.retention_bytes,
        compact: config.cleanup_policy.compact,
        delete: config.cleanup_policy.delete && !is_tiered,
        is_tiered,
        first_local_epoch: first_local_epoch(config),
        min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
        min_compaction_lag_ms: config.min_compaction_lag_ms,
        max_compaction_lag_ms: config.max_compaction_lag_ms,
        delete_retention_ms: config.delete_retention_ms,
        journal_seed: (config.flush_messages == Some(1)).then_some(seed),
    }
}

/// The replica's part of a topic's configuration.
pub(crate) fn replica_config(config: &TopicConfig) -> ReplicaConfig {
    ReplicaConfig {
        min_insync_replicas: config.min_insync_replicas,
        acknowledge_synced: config.flush_messages == Some(1),
        first_local_epoch: first_local_epoch(config),
    }
}

fn first_local_epoch(config: &TopicConfig) -> LeaderEpoch {
    config.mirror.as_ref().map(|mirror| mirror.first_local_epoch).unwrap_or_default()
}
