//! A partition's syncs: when one is due, the requests that wait for it, and the high watermark's checkpoint.

use std::{sync::Arc, sync::atomic::Ordering};

use base::runtime::observer::Event;
use replica::{Operation, Phase};
use storage::SyncJob;
use tokio::{sync::OwnedMutexGuard, time::Instant};

use crate::{
    partition::{Partition, PartitionState, StateGuard},
    sync::Notify,
};

#[derive(Debug, Default)]
pub(super) struct Syncs {
    /// Notified when a sync ends, or the replica goes offline.
    pub(super) ended: Arc<Notify>,
    /// Whether the last sync failed, usually on a full disk.
    pub(super) has_failed: bool,
    /// The time of the first append that no sync has started for. `flush.ms` counts from it.
    unsynced_since: Option<Instant>,
}

impl Syncs {
    pub(super) fn appended(&mut self) {
        self.unsynced_since.get_or_insert_with(Instant::now);
    }
}

/// A sync in progress. It holds the partition's `maintenance_lock` until it is finished. Unlike
/// other jobs it is run by the log directory, which syncs many logs at once.
pub(crate) struct PartitionSync {
    partition: Arc<Partition>,
    job: SyncJob,
    _maintenance: OwnedMutexGuard<()>,
}

impl PartitionSync {
    /// Syncs. Blocks for as long as the device takes.
    pub(crate) fn run(&self) -> Result<(), storage::Error> {
        self.job.run()
    }

    /// Applies the sync's result to the partition.
    pub(crate) fn finish(self, result: Result<(), storage::Error>) {
        let mut state = self.partition.state();
        // Also after a failure, because the retry may be far off.
        state.syncs.ended.notify_waiters();
        if state.check_write(result).is_err() {
            state.syncs.has_failed = true;
            return state.syncs.appended();
        }
        state.log.finish_sync(self.job);
        let synced_end = state.log.recovery_point();
        let advance = state.replica.synced(synced_end);
        state.observer.emit(&Event::Synced { synced_end });
        state.complete_delayed_requests(advance);
        // The journal may already have the records that follow.
        state.journal_synced();
        self.partition.log_dir.checkpoint_soon();
    }
}

impl PartitionState {
    /// Whether any appended record needs a sync before it may be acknowledged.
    fn is_acknowledgement_pending(&self) -> bool {
        self.replica.acknowledged_end() < self.replica.log().log_end_offset
            && self.replica.is_online()
    }

    /// Whether the next fetch must wait, because its offset would acknowledge unsynced records.
    /// Always false on a leader, which does not fetch and may have unsynced records at any time.
    pub(super) fn is_fetch_blocked_on_sync(&self) -> bool {
        self.replica.leader().is_err() && self.is_acknowledgement_pending()
    }

    /// Whether a periodic task has to checkpoint the high watermark, report a failure, start a sync, change the
    /// ISR, or watch an open transaction.
    pub(super) fn needs_periodic_check(&self) -> bool {
        self.replica.phase() != Phase::Closed
            && (self.staged_high_watermark != self.replica.high_watermark()
                || !self.replica.is_online()
                || self.replica.needs_isr_checks()
                || self.replica.producers().first_unstable_offset().is_some()
                || self.is_acknowledgement_pending()
                || (self.syncs.unsynced_since.is_some() && self.config.flush_interval.is_some()))
    }

    /// Whether an acknowledgement needs a sync of this log, and not only of the journal.
    fn is_acknowledgement_awaiting_sync(&self) -> bool {
        self.is_acknowledgement_pending() && self.log.offsets_awaiting_sync() > 0
    }

    /// Whether a sync is due: for an acknowledgement, by `flush.messages`, by `flush.ms`, for a closed
    /// segment, for the amount of journaled records, or to move transaction index entries out of memory.
    fn is_sync_due(&self) -> bool {
        let too_many =
            self.config.flush_messages.is_some_and(|max| self.log.offsets_awaiting_sync() >= max);
        // A closed segment is synced promptly, so that recovery never scans more than one segment.
        too_many
            || self.is_acknowledgement_awaiting_sync()
            || self.log.has_unsynced_closed_segment()
            || self.log.is_transaction_index_sync_due()
            || self.log.is_journaled_sync_due()
            || self.is_flush_interval_exceeded()
    }

    /// Whether the oldest unsynced record is older than `flush.ms` allows.
    fn is_flush_interval_exceeded(&self) -> bool {
        let (Some(since), Some(max)) = (self.syncs.unsynced_since, self.config.flush_interval)
        else {
            return false;
        };
        since.elapsed() >= max && self.replica.is_online()
    }

    /// Updates the replica with the records that are durable through the journal.
    fn journal_synced(&mut self) {
        self.log.update_durable_end();
        let synced_end = self.log.durable_end();
        if synced_end > self.replica.log().synced_end {
            let advance = self.replica.synced(synced_end);
            self.observer.emit_journaled(synced_end);
            self.syncs.ended.notify_waiters();
            self.complete_delayed_requests(advance);
        }
    }
}

impl StateGuard<'_> {
    pub(super) fn request_sync(&self) {
        self.partition
            .this
            .upgrade()
            .into_iter()
            .for_each(|it| self.partition.log_dir.request_sync(it));
    }

    /// Stores whether a crash leaves this replica with all that it has acknowledged. That starts once it is in the ISR.
    pub(super) fn update_sync_promise(&mut self) {
        let syncs = self.config.elections_rely_on_syncs;
        let has_peers = || self.replica.assignment().is_some_and(|it| it.replicas.len() > 1);
        if (!syncs || (self.replica.is_in_isr() && has_peers()))
            && self.replica.admit(Operation::Inspect).is_ok()
            && self.log.set_synced_before_acks(syncs)
        {
            self.request_sync();
        }
    }

    /// Requests the syncs that an append has made due: of the journal, or of this log.
    pub(super) fn request_due_syncs(&mut self) {
        if self.log.awaits_journal()
            && let Some(partition) = self.partition.this.upgrade()
        {
            self.partition.log_dir.request_journal_sync(partition);
        }

        if self.is_sync_due() {
            self.request_sync();
        }
    }

    /// Acknowledges the records that the journal has made durable, and requests a sync for any that it has not taken.
    pub(crate) fn update_durability(&mut self) {
        if self.replica.admit(Operation::Inspect).is_ok() {
            self.journal_synced();
            if self.is_acknowledgement_awaiting_sync() {
                self.request_sync();
            }
        }
    }
}

impl Partition {
    /// Syncs the log after the running maintenance job. Returns whether that succeeded.
    pub async fn sync_now(self: Arc<Self>) -> bool {
        Arc::clone(&self).sync_after_maintenance().await;
        let state = self.state();
        state.replica.is_online() && !state.syncs.has_failed
    }

    /// Starts a sync of the appended records. Returns `None` if there are none, or if another
    /// maintenance job is running. In that case the partition syncs on its own task afterwards, so
    /// that it delays no other partition.
    pub(crate) fn try_begin_sync(self: &Arc<Self>) -> Option<PartitionSync> {
        if let Ok(maintenance) = Arc::clone(&self.maintenance_lock).try_lock_owned() {
            return self.begin_sync(maintenance);
        }
        if !self.is_sync_waiting.swap(true, Ordering::AcqRel) {
            tokio::spawn(Arc::clone(self).sync_after_maintenance());
        }
        None
    }

    pub(super) async fn sync_after_maintenance(self: Arc<Self>) {
        let maintenance = Arc::clone(&self.maintenance_lock).lock_owned().await;
        self.is_sync_waiting.store(false, Ordering::Release);
        if let Some(sync) = self.begin_sync(maintenance)
            && let Ok((result, sync)) = self.on_pool(move || (sync.run(), sync)).await
        {
            sync.finish(result);
        }
    }

    /// Syncs the log if it was recovered, and neither an append nor another sync has come first.
    pub(crate) async fn sync_if_recovered(self: Arc<Self>) {
        if self.state().log.needs_recovery_sync() {
            self.sync_after_maintenance().await;
        }
    }

    fn begin_sync(self: &Arc<Self>, maintenance: OwnedMutexGuard<()>) -> Option<PartitionSync> {
        let mut state = self.state();
        state.replica.admit(Operation::Maintain).ok()?;
        (state.syncs.unsynced_since, state.syncs.has_failed) = (None, false);
        let job = state.log.begin_sync()?;
        Some(PartitionSync { partition: Arc::clone(self), job, _maintenance: maintenance })
    }

    /// Whether records have been unsynced for longer than `flush.ms`, or an acknowledgement waits
    /// for a sync, which may have failed on a full disk.
    pub fn is_sync_overdue(&self) -> bool {
        let state = self.state();
        state.is_flush_interval_exceeded() || state.is_acknowledgement_awaiting_sync()
    }

    /// Returns whether the next fetch must wait for a sync, and requests that sync. A sync that
    /// found the disk full is not requested again, because it is retried periodically.
    pub(crate) fn maybe_request_sync(self: &Arc<Self>) -> bool {
        let state = self.state();
        let is_needed = state.is_fetch_blocked_on_sync();
        if is_needed && state.log.offsets_awaiting_sync() > 0 && !state.syncs.has_failed {
            self.log_dir.request_sync(Arc::clone(self));
        }
        is_needed
    }

    /// Waits until the appended records are synced and may be acknowledged, or the sync has failed.
    pub(crate) async fn wait_for_sync(&self) {
        let synced = Arc::clone(&self.state().syncs.ended);
        loop {
            let ended = synced.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            let is_done = {
                let state = self.state();
                !state.is_fetch_blocked_on_sync() || state.syncs.has_failed
            };
            if is_done {
                return;
            }
            ended.await;
        }
    }

    /// Sets the high watermark for the next checkpoint. Skips a deleted log, whose name another
    /// topic may reuse, and a log under truncation, which lowers the checkpoint.
    pub fn stage_high_watermark(&self) {
        let mut state = self.state();
        if state.replica.admit(Operation::Inspect).is_ok() {
            state.staged_high_watermark = state.replica.high_watermark();
            self.log_dir.set_high_watermark(&self.name, state.staged_high_watermark);
        }
    }
}
