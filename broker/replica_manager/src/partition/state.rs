//! The state under a partition's lock: the replica, the log and the waiting requests.

mod invariants;

use std::{sync::Arc, time::Duration};

use base::runtime::observer::{Event, ReplicaId};
use metadata::config::{TopicConfig, marker_retention_ms};
use protocol::{
    LeaderEpoch, Offset, Timestamp, bug,
    records::{BatchHeader, EndTransactionMarker},
};
use replica::{Advance, CompletedTransaction, Operation, ProducerStates, Replica, ReplicaConfig};
use storage::{AbortedTxn, Log, LogConfig, RollJob, read_marker};
use tokio::time::Instant;

use super::{
    FetchIsolation, Leadership, ReplicaObserver, fetch::read_ahead::ReadAhead,
    follower::changed_partitions::Fetchers, produce::queued_appends::QueuedAppends, sync::Syncs,
    tier::TierTask,
};
use crate::{
    purgatory::{
        ack_queue::AckQueue, session_watch::IdleFollowers, uncommitted_sizes::UncommittedBatches,
        waiter::FetchWaiters,
    },
    tail_cache::UnreplicatedBatches,
};

/// A high watermark from a fetch response, and the epoch of the leader that sent it.
#[derive(Clone, Copy, Debug)]
pub(super) struct LeaderHighWatermark {
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) offset: Offset,
}

#[derive(Debug)]
pub(crate) struct PartitionState {
    pub(crate) replica: Replica,
    pub(crate) log: Log,
    pub(crate) config: Arc<TopicConfig>,
    /// Set if the topic is tiered, and the broker has an object store.
    pub(super) tier_task: Option<Box<TierTask>>,
    /// The age at which a produce request first waited for a missing producer snapshot.
    pub(super) start_snapshot_awaited_since: Option<Box<Duration>>,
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
    pub(super) read_ahead: Option<Box<ReadAhead>>,
    pub(super) opened_at: Instant,
    /// The current or the last leadership.
    pub(super) leadership: Option<Leadership>,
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
    pub(super) last_leader_high_watermark: Option<LeaderHighWatermark>,
    pub(super) syncs: Syncs,
    seed: u64,
    /// The log end offset at the last check for expired producers.
    pub(super) producers_expired_at: Offset,
}

impl PartitionState {
    /// `seed` is the one that was passed to [`log_config`] when the log was opened.
    pub(crate) fn new(
        mut replica: Replica,
        log: Log,
        config: Arc<TopicConfig>,
        seed: u64,
        mut observer: ReplicaObserver,
    ) -> Self {
        replica.set_features(&config);
        replica.damage_mut().set_undecided(log.undecided_from().is_some());
        observer.emit_opened(&replica);

        Self {
            observed_high_watermark: replica.high_watermark(),
            observed_last_stable_offset: replica.last_stable_offset(),
            staged_high_watermark: Offset(-1),
            has_requested_checks: false,
            leader_high_watermark: None,
            last_leader_high_watermark: None,
            tier_task: None,
            start_snapshot_awaited_since: None,
            replica,
            log,
            config,
            queued: QueuedAppends::default(),
            observer,
            acks: AckQueue::default(),
            consumers: FetchWaiters::default(),
            stable_consumers: FetchWaiters::default(),
            followers: FetchWaiters::default(),
            idle_followers: IdleFollowers::default(),
            fetchers: Fetchers::default(),
            uncommitted: UncommittedBatches::default(),
            unreplicated: UnreplicatedBatches::default(),
            read_ahead: None,
            opened_at: Instant::now(),
            leadership: None,
            syncs: Syncs::default(),
            seed,
            producers_expired_at: Offset(0),
        }
    }

    /// The time since the replica was opened, which is the clock of its state machine.
    pub(super) fn age(&self) -> Duration {
        self.opened_at.elapsed()
    }

    /// See [`IdleFollowers::record_fetches`].
    pub(super) fn record_idle_fetches(&mut self) {
        self.idle_followers.record_fetches(&mut self.replica, self.opened_at);
    }

    /// Whether these batches can be written now. If not, the caller runs [`super::Partition::roll`].
    pub(super) fn can_append(&self, headers: &[BatchHeader], now: Timestamp) -> bool {
        self.replica.admit(Operation::Write).is_ok() && self.log.can_append(headers, now)
    }

    /// See [`Log::begin_roll_for`].
    pub(super) fn begin_roll_for(
        &mut self,
        headers: &[BatchHeader],
        now: Timestamp,
    ) -> Option<RollJob> {
        let producers = self.replica.producers();
        self.log.begin_roll_for(headers, now, || producers.clone())
    }

    /// See [`Log::begin_roll`].
    pub(super) fn begin_roll(&mut self, now: Timestamp) -> Option<RollJob> {
        self.log.begin_roll(now, self.replica.producers().clone())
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
        self.log.append(batch, header, now, || producers.clone())?;
        let appended = self.replica.appended(header, marker);
        self.index_if_aborted(appended.completed);
        self.on_appended(header, true);
        self.followers.progress_in_turn(batch.len());
        self.complete_delayed_requests(appended.advance);
        Ok(())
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
        self.log.append_fetched(bytes, headers, now, || producers.clone())?;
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

    fn index_if_aborted(&mut self, completed: Option<CompletedTransaction>) {
        let producers = self.replica.producers();
        if let Some(aborted) = completed.and_then(|completed| index_entry(producers, &completed)) {
            self.log.index_aborted(aborted);
        }
    }

    fn on_appended(&mut self, header: &BatchHeader, as_leader: bool) {
        if !self.log.awaits_journal() {
            self.syncs.appended();
        }
        self.uncommitted.appended(header);
        let leader_epoch = self.replica.leader_epoch();
        self.observer.emit(&Event::Appended { header, as_leader, leader_epoch });
    }

    /// Updates the replica after a truncation, with the producer state of the remaining log.
    pub(super) fn truncated(&mut self, states: ProducerStates) {
        let start = self.replica.log().log_start_offset;
        self.replica.truncated((&self.log).into(), states);
        self.observer.emit(&Event::Truncated { log_end_offset: self.log.log_end_offset() });
        let log_start_offset = self.log.log_start_offset();
        if log_start_offset != start {
            self.observer.emit(&Event::LogStartMoved { log_start_offset });
        }
        self.emit_high_watermark();
        self.observed_last_stable_offset = self.replica.last_stable_offset();
        self.mark_changed();
    }

    pub(super) fn configure(&mut self, config: Arc<TopicConfig>) {
        self.log.set_config(log_config(&config, self.seed));
        let advance = self.replica.update_config((&*config).into());
        self.config = config;
        self.mark_changed();
        self.complete_delayed_requests(advance);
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

    pub(super) fn wake_all_fetches(&mut self) {
        self.consumers.wake_all();
        self.stable_consumers.wake_all();
        self.followers.wake_all();
    }

    /// Completes the waiting produce requests that can be, and notifies the waiting fetches if the
    /// high watermark or the last stable offset advanced.
    pub(super) fn complete_delayed_requests(&mut self, advance: Option<Advance>) {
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

/// The log's part of a topic's configuration. `seed` is a random number that selects this log's
/// roll jitter, from 0 to `segment.jitter.ms`, and the ids of its journal entries.
pub fn log_config(config: &TopicConfig, seed: u64) -> LogConfig {
    let jitter_max = config.segment_jitter_ms.min(config.segment_ms);
    let jitter_max = u64::try_from(jitter_max).unwrap_or(0).saturating_add(1);
    let segment_jitter_ms =
        i64::try_from(seed % jitter_max).expect("the jitter is at most segment.jitter.ms, an i64");
    LogConfig {
        segment_bytes: config.segment_bytes,
        segment_ms: config.segment_ms,
        segment_jitter_ms,
        segment_index_bytes: config.segment_index_bytes,
        index_interval_bytes: config.index_interval_bytes,
        retention_ms: config.retention_ms,
        retention_hold_ms: config.retention_hold_ms,
        restored_at: config.restored_at(),
        ages_from_arrival: config.ages_from_arrival,
        trash_ms: config.retention_trash_ms,
        retention_bytes: config.retention_bytes,
        source_retention_ms: config.source_retention_ms,
        source_retention_bytes: config.source_retention_bytes,
        compact: config.cleanup_policy.compact,
        delete: config.cleanup_policy.delete,
        is_tiered: config.remote_log.is_some(),
        first_local_epoch: ReplicaConfig::from(config).first_local_epoch,
        min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
        min_compaction_lag_ms: config.min_compaction_lag_ms,
        max_compaction_lag_ms: config.max_compaction_lag_ms,
        delete_retention_ms: config.delete_retention_ms,
        marker_retention_ms_max: marker_retention_ms(config.delete_retention_ms),
        journal_seed: config.is_synced.then_some(seed),
        recovery: storage::RecoveryConfig::default(),
    }
}
