//! Syncing, closing and deleting a partition's log, and the helpers that run all jobs that wait for
//! the device.
//!
//! One maintenance job runs at a time, because a sync opens files by name, and a recreated topic
//! has the same file names. Closing and deletion wait for the running job, and no job touches the
//! files after them.

pub(super) mod compaction;
pub(super) mod damage;
pub(super) mod log_dir_move;
pub(super) mod repair;
pub(super) mod retention;
pub(super) mod scrub;

use std::sync::{Arc, atomic::Ordering};

use base::runtime::{
    blocking,
    log::{error, info},
};
use protocol::{ErrorCode, Timestamp, Uuid};
use storage::{AgeLookup, DeletedFiles, Log, Removal, SyncJob};
use tokio::sync::{MutexGuard, OwnedMutexGuard};

use super::{Partition, PartitionState};

/// A sync in progress. It holds the partition's `maintenance_lock` until it is finished.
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
        let Self { partition, job, _maintenance } = self;
        let mut state = partition.state();
        match result {
            Ok(()) => {
                state.log.finish_sync(job);
                state.synced();
            }
            Err(error) => {
                partition.handle_storage_error(&mut state, &error);
                state.sync_failed();
            }
        }
    }
}

impl Partition {
    /// Requests the syncs that an append has made due: of the journal, or of this log.
    pub(super) fn request_syncs_after_append(self: &Arc<Self>, state: &PartitionState) {
        if state.log.awaits_journal() {
            self.log_dir.request_journal_sync(Arc::clone(self));
        }
        if state.is_sync_due() {
            self.log_dir.request_sync(Arc::clone(self));
        }
    }

    /// Acknowledges the records that the journal has made durable, and requests a sync for any that it
    /// has not taken. A log under truncation is skipped, and calls this afterwards.
    pub(crate) fn update_durability(self: &Arc<Self>, state: &mut PartitionState) {
        if !state.is_writable() || state.log.is_truncating() {
            return;
        }
        state.journal_synced();
        if state.is_acknowledgement_awaiting_sync() {
            self.log_dir.request_sync(Arc::clone(self));
        }
    }

    /// Syncs the log after the running maintenance job. Returns whether that succeeded.
    pub(crate) async fn sync_now(self: Arc<Self>) -> bool {
        Arc::clone(&self).sync_after_maintenance().await;
        let state = self.state();
        state.is_writable() && !state.has_sync_failed()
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
            && let Some((result, sync)) = self.on_pool(move || (sync.run(), sync)).await
        {
            sync.finish(result);
            self.log_dir.checkpoint_soon();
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
        if !state.is_writable() {
            return None;
        }
        let job = state.begin_sync()?;
        Some(PartitionSync { partition: Arc::clone(self), job, _maintenance: maintenance })
    }

    /// Takes the log out of use, syncs it and closes it. Returns whether it closed cleanly and
    /// needs no recovery.
    pub(crate) async fn close(self: &Arc<Self>) -> bool {
        let closed = self.run_to_completion(async |partition: Arc<Self>| {
            let _exclusive = partition.lock_exclusive().await;
            let (mut log, producers, is_loss_known) = {
                let mut state = partition.state();
                if !state.is_writable() {
                    return None;
                }
                let producers: Vec<_> = state.replica.producers().entries().collect();
                state.retire(ErrorCode::NotLeaderOrFollower);
                (state.log.working_copy(), producers, !state.damage.is_unreported())
            };
            let closed = partition.on_pool(move || log.close(&producers)).await?;
            let log_error = |error: &storage::Error| {
                error!(partition = %partition.name, error = %error, "failed to close the log");
            };
            // Otherwise only an unclean shutdown tells the controller that records are missing.
            closed.inspect_err(log_error).ok().filter(|()| is_loss_known)
        });
        closed.await.is_some()
    }

    /// Takes the log out of use and deletes it; its waiters fail. Returns the job that removes its files.
    pub(crate) async fn delete(self: &Arc<Self>, suffix: Uuid) -> Option<Removal> {
        let deleted = self.run_to_completion(async move |partition: Arc<Self>| {
            let _exclusive = partition.lock_exclusive().await;
            {
                let mut state = partition.state();
                state.retire(ErrorCode::UnknownTopicOrPartition);
                state.log.close_files();
            }
            let (log_dir, name) = (Arc::clone(&partition.log_dir), partition.name.clone());
            match partition.on_pool(move || log_dir.delete(&name, suffix)).await? {
                Ok(removal) => {
                    info!(partition = %partition.name, "log deleted");
                    Some(removal)
                }
                Err(error) => {
                    error!(partition = %partition.name, error = %error, "failed to delete the log");
                    None
                }
            }
        });
        deleted.await
    }

    /// Sets the high watermark for the next checkpoint. Skips a deleted log, whose name another
    /// topic may reuse, and a log under truncation, which lowers the checkpoint.
    pub fn stage_high_watermark(&self) {
        let mut state = self.state();
        if state.is_in_use() && !state.log.is_truncating() {
            state.staged_high_watermark = state.replica.high_watermark();
            self.log_dir.set_high_watermark(&self.name, state.staged_high_watermark);
        }
    }

    /// Removes the producers that were idle for longer than `producer.id.expiration.ms`.
    pub fn expire_producers(&self, now: Timestamp, expiration_ms: i64) {
        let mut state = self.state();
        let end = state.replica.log().log_end_offset;
        let active_from = std::mem::replace(&mut state.producers_expired_at, end);
        state.replica.expire_producers(now, expiration_ms, active_from);
    }

    /// Whether records have been unsynced for longer than `flush.ms`, or an acknowledgement waits
    /// for a sync, which may have failed on a full disk.
    pub fn is_sync_overdue(&self) -> bool {
        let state = self.state();
        state.is_flush_interval_exceeded() || state.is_acknowledgement_awaiting_sync()
    }

    /// Takes both job locks, so that no other job works on the log while the guards live.
    pub(super) async fn lock_exclusive(&self) -> [MutexGuard<'_, ()>; 2] {
        [self.maintenance_lock.lock().await, self.roll_lock.lock().await]
    }

    /// Runs the steps of a job on their own task, so that a caller that is cancelled leaves nothing half done.
    pub(super) async fn run_to_completion<T, Steps>(
        self: &Arc<Self>,
        steps: impl FnOnce(Arc<Self>) -> Steps,
    ) -> Option<T>
    where
        T: Send + 'static,
        Steps: Future<Output = Option<T>> + Send + 'static,
    {
        self.or_offline(tokio::spawn(steps(Arc::clone(self))).await)?
    }

    /// Runs device work on the blocking pool. The work must not take the state lock.
    pub(super) async fn on_pool<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        self.or_offline(blocking::spawn(work).await)
    }

    /// Returns a job's result. If the job panicked, takes only this replica offline and returns
    /// `None`.
    fn or_offline<T, Panic>(&self, joined: Result<T, Panic>) -> Option<T> {
        joined.inspect_err(|_| self.handle_panic("a background job on the log panicked")).ok()
    }

    /// Reports a storage error, and returns `None` for it.
    pub(super) fn ok_or_report<T>(&self, result: Result<T, storage::Error>) -> Option<T> {
        result.map_err(|error| self.handle_storage_error(&mut self.state(), &error)).ok()
    }

    /// Calls `decide` under the state lock, once the segment ages that `lookup` selects are in
    /// memory. `None` after a failure, or if the log is out of use. The caller holds
    /// `maintenance_lock`.
    pub(super) async fn with_segment_ages<T>(
        &self,
        lookup: fn(&Log) -> Option<AgeLookup>,
        decide: impl FnOnce(&mut PartitionState) -> Result<T, storage::Error>,
    ) -> Option<T> {
        loop {
            let lookup = {
                let mut state = self.state();
                if !state.is_writable() {
                    return None;
                }
                let Some(lookup) = lookup(&state.log) else {
                    let decided = decide(&mut state);
                    drop(state);
                    return self.ok_or_report(decided);
                };
                lookup
            };
            let (result, lookup) = self.on_pool(move || (lookup.run(), lookup)).await?;
            self.ok_or_report(result)?;
            self.state().log.finish_age_lookup(&lookup);
        }
    }

    /// Closes deleted segments on the blocking pool, and removes their files after `file.delete.delay.ms`.
    pub(super) async fn delete_later(&self, close: impl FnOnce() -> DeletedFiles + Send + 'static) {
        let delay = self.state().config.file_delete_delay;
        if let Some(files) = self.on_pool(close).await {
            self.log_dir.delete_later(files, delay).await;
        }
    }
}
