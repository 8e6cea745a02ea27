//! The jobs that wait for the device. Each is prepared under the state lock, runs on the blocking pool, and is
//! finished under the lock if the replica is still online.
//!
//! Beside a roll, one job runs at a time, because a job opens files by name, and a recreated topic has the same
//! file names. Closing and deletion wait for the running jobs, and no job is admitted after them.

use std::sync::Arc;

use base::runtime::{blocking, log::error};
use protocol::ErrorCode;
use replica::{Operation, Refusal};
use storage::{AgeLookup, DeletedFiles, Log, RollJob, SwapJob};
use tokio::sync::MutexGuard;

use crate::partition::{Partition, PartitionState, StateGuard};

impl Partition {
    /// Runs one job. The caller holds its locks, and is not cancelled.
    pub(super) async fn run_job<Job: Send + 'static, Done: Send + 'static, T, Run>(
        &self,
        operation: Operation,
        prepare: impl FnOnce(&mut StateGuard<'_>) -> Result<Job, Refusal>,
        run: Run,
        finish: impl FnOnce(&mut StateGuard<'_>, Done) -> Result<T, Refusal>,
    ) -> Result<T, Refusal>
    where
        Run: FnOnce(Job) -> Done + Send + 'static,
    {
        let prepared = {
            let mut state = self.state();
            let prepared = state.replica.admit(operation).and_then(|()| prepare(&mut state));
            prepared.inspect(|_| state.replica.begin(operation))
        };
        let job = match prepared {
            Ok(job) => job,
            Err(refusal) => {
                drop_on_pool(run);
                return Err(refusal);
            }
        };
        let _permit = if operation == Operation::Roll {
            Some(self.log_dir.roll_permit().await)
        } else {
            None
        };
        let done = self.on_pool(move || run(job)).await?;
        let mut state = self.state();
        if let Err(refusal) = state.replica.finish(operation) {
            drop_on_pool(done);
            return Err(refusal);
        }
        let result = finish(&mut state, done);
        self.log_dir.signals().report_log_change();
        if matches!(operation, Operation::Truncate | Operation::Replay) {
            // The working copy has held these back.
            state.update_role();
            state.update_durability();
            state.update_sync_promise();

            // The replay may have found the snapshot damaged.
            state.request_start_snapshot();
        }
        result
    }

    /// Takes the locks that an operation's jobs need.
    pub(super) async fn lock_for(&self, operation: Operation) -> [Option<MutexGuard<'_, ()>>; 2] {
        match operation {
            Operation::Roll => [None, Some(self.roll_lock.lock().await)],
            Operation::Maintain => [Some(self.maintenance_lock.lock().await), None],
            _ => [Some(self.maintenance_lock.lock().await), Some(self.roll_lock.lock().await)],
        }
    }

    /// Runs jobs under those locks, and on their own task, so that a cancelled caller leaves nothing half done.
    pub(super) async fn locked<T: Send + 'static, Jobs>(
        self: &Arc<Self>,
        operation: Operation,
        jobs: impl FnOnce(Arc<Self>) -> Jobs,
    ) -> Result<T, Refusal>
    where
        Jobs: Future<Output = Result<T, Refusal>> + Send + 'static,
    {
        let (this, jobs) = (Arc::clone(self), Box::pin(jobs(Arc::clone(self))));
        let task = tokio::spawn(async move {
            let _locks = this.lock_for(operation).await;
            jobs.await
        });
        self.unless_panicked(task.await)?
    }

    /// [`Partition::run_job`] within [`Partition::locked`].
    pub(super) async fn job<Job: Send + 'static, Done: Send + 'static, T: Send + 'static>(
        self: &Arc<Self>,
        operation: Operation,
        prepare: impl FnOnce(&mut StateGuard<'_>) -> Result<Job, Refusal> + Send + 'static,
        run: impl FnOnce(Job) -> Done + Send + 'static,
        finish: impl FnOnce(&mut StateGuard<'_>, Done) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let job = move |this: Arc<Self>| async move {
            this.run_job(operation, prepare, run, finish).await
        };
        self.locked(operation, job).await
    }

    /// Runs device work on the blocking pool. The work must not take the state lock.
    pub(super) async fn on_pool<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        self.unless_panicked(blocking::spawn(work).await)
    }

    /// A panic takes only this replica offline.
    fn unless_panicked<T, Panic>(&self, joined: Result<T, Panic>) -> Result<T, Refusal> {
        joined.map_err(|_| {
            let cause = "a background job on the log panicked";
            error!(partition = %self.name, cause, "replica is offline until the broker restarts");
            self.state().take_offline();
            Refusal::Failed
        })
    }

    /// Waits for the job that appends wait for, then runs the roll that `begin` returns, if any. Another append may
    /// fill the new segment first, so the caller checks again.
    pub(super) async fn roll(
        self: &Arc<Self>,
        begin: impl FnOnce(&mut PartitionState) -> Option<RollJob> + Send + 'static,
    ) -> Result<(), Refusal> {
        let rolled = self.job(
            Operation::Roll,
            |state| begin(state).ok_or(Refusal::Obsolete),
            |mut job| (job.run(), job),
            |state, (result, job)| {
                state.log.finish_roll(job);
                if state.log.has_unsynced_closed_segment() {
                    state.request_sync();
                }
                state.check_write(result)
            },
        );
        rolled
            .await
            .or_else(|refusal| if refusal == Refusal::Obsolete { Ok(()) } else { Err(refusal) })
    }

    /// Takes the log out of use, syncs it and closes it. Returns whether it needs no recovery.
    pub(crate) async fn close(self: &Arc<Self>) -> bool {
        let closed = self.job(
            Operation::Close,
            |state| {
                // Any truncation has ended by now, so every closed log gets an entry.
                let Self { log_dir, name, .. } = state.partition;
                log_dir.set_high_watermark(name, state.replica.high_watermark());
                state.retire(ErrorCode::NotLeaderOrFollower);
                Ok((state.log.working_copy(), state.replica.producers().clone()))
            },
            |(mut log, producers)| log.close(&producers),
            |_, result| Ok(result),
        );
        let closed = closed.await;
        if let Ok(Err(error)) = &closed {
            error!(partition = %self.name, error = %error, "failed to close the log");
        }
        // Otherwise only an unclean shutdown tells the controller that records are missing.
        matches!(closed, Ok(Ok(())))
            && !self.has_unreported_loss()
            && self.state().log.undecided_from().is_none()
    }

    /// Calls `decide` under the state lock, once the segment ages that `lookup` selects are in memory.
    /// The caller holds `maintenance_lock`.
    pub(super) async fn with_segment_ages<T>(
        &self,
        lookup: fn(&Log) -> Option<AgeLookup>,
        decide: impl FnOnce(&mut PartitionState) -> Result<T, storage::Error>,
    ) -> Result<T, Refusal> {
        loop {
            let lookup = {
                let mut state = self.state();
                state.replica.admit(Operation::Maintain)?;
                let Some(lookup) = lookup(&state.log) else {
                    let decided = decide(&mut state);
                    return state.check(decided);
                };
                lookup
            };
            let read = self.on_pool(move || lookup.run().map(|()| lookup)).await?;
            let mut state = self.state();
            let lookup = state.check(read)?;
            state.log.finish_age_lookup(&lookup);
        }
    }

    /// Replaces segments with cleaned or repaired ones. The caller holds `maintenance_lock`.
    pub(super) async fn swap(
        &self,
        begin: impl FnOnce(&Log) -> Option<SwapJob>,
        swapped: impl FnOnce(&mut StateGuard<'_>, &SwapJob, bool),
    ) -> Result<Result<(), storage::Error>, Refusal> {
        let swap = self.run_job(
            Operation::Maintain,
            |state| begin(&state.log).ok_or(Refusal::Obsolete),
            |mut job| (job.run(), job),
            |state, (result, job)| {
                state.log.finish_swap(&job);
                if job.needs_recovery() {
                    state.take_offline_until_recovery();
                }
                swapped(state, &job, result.is_ok());
                Ok((result, job))
            },
        );
        let (result, job) = swap.await?;
        self.delete_later(move || job.into_deleted_files()).await;
        Ok(result)
    }

    /// Closes deleted segments on the blocking pool, and removes their files after `file.delete.delay.ms`.
    pub(super) async fn delete_later(&self, close: impl FnOnce() -> DeletedFiles + Send + 'static) {
        let delay = self.state().config.file_delete_delay;
        if let Ok(files) = self.on_pool(close).await {
            self.log_dir.delete_later(files, delay).await;
        }
    }
}

/// The last close of a deleted file frees its blocks, which no async worker may wait for.
pub(super) fn drop_on_pool<T: Send + 'static>(value: T) {
    if std::mem::needs_drop::<T>() {
        drop(blocking::spawn(move || drop(value)));
    }
}
