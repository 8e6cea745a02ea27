//! Compacts a partition's log in steps. Each step takes `maintenance_lock` separately, so that
//! syncs, retention and deletion can run in between. The state lock is held only briefly.

use std::sync::Arc;

use base::runtime::observer::Event;
use protocol::{Offset, Timestamp, sometimes};
use storage::{CleanedSegment, Cleaner, CleanerStep, Log, LogToClean};

use crate::partition::{Partition, PartitionState};

/// The outcome of a compaction step.
#[derive(Debug)]
pub(crate) enum CleaningStep {
    /// More steps remain. Holds the cleaner and the number of bytes that this step read.
    InProgress(Box<Cleaner>, usize),
    /// Compaction has finished or was aborted.
    Finished,
    /// The disk is too full. Compaction can be retried later.
    OutOfSpace,
    /// The log is damaged. Compaction can be retried after its repair.
    Damaged,
    /// The log or the disk has a failure that needs an operator.
    Failed,
}

impl Partition {
    /// The range to compact, if compaction is due.
    pub(crate) async fn log_to_clean(self: &Arc<Self>, now: Timestamp) -> Option<LogToClean> {
        {
            let mut state = self.state();
            if !state.config.cleanup_policy.compact || state.is_compaction_paused {
                return None;
            }
            // The cleaner relies on the transaction indexes.
            state.log.verify_txn_indexes_in(&(Offset(0)..Offset(i64::MAX)));
            if state.log.has_suspects() {
                self.log_dir.signals().request_work(self.key());
            }
        }
        self.run_to_completion(async move |partition: Arc<Self>| {
            let _maintenance = partition.maintenance_lock.lock().await;
            // Compact only below the checkpointed high watermark. A crash may reset the high
            // watermark to it, and a compacted log that is truncated below its high watermark
            // restarts empty.
            let (log_dir, name) = (Arc::clone(&partition.log_dir), partition.name.clone());
            let durable = partition.on_pool(move || log_dir.durable_high_watermark(&name)).await?;
            let find = |state: &mut PartitionState| {
                let end = state.replica.last_stable_offset().min(durable);
                Ok((state.log.log_to_clean(now, end)?, state.is_fully_replicated()))
            };
            let (log, has_all_replicas) =
                partition.with_segment_ages(Log::age_lookup_for_cleaning, find).await?;
            let mut log = log?;
            if !has_all_replicas {
                log.keep_tombstones();
            }
            let (is_due, log) = partition.on_pool(move || (log.is_due(), log)).await?;
            partition.ok_or_report(is_due)?.then_some(log)
        })
        .await
    }

    /// Creates the cleaner for a compaction.
    pub(crate) async fn begin_cleaning(
        self: &Arc<Self>,
        log: LogToClean,
        memory_bytes: usize,
        hash_key: [u8; 16],
    ) -> CleaningStep {
        let started = self.run_to_completion(async move |partition: Arc<Self>| {
            let _maintenance = partition.maintenance_lock.lock().await;
            let producers: Option<Vec<_>> = {
                let state = partition.state();
                sometimes!("a compaction starts");
                sometimes!(
                    "a compaction starts during a transaction",
                    state.replica.producers().first_unstable_offset().is_some()
                );
                state.is_in_use().then(|| state.replica.producers().entries().collect())
            };
            let start = move || {
                let Some(producers) = producers else { return Ok(CleaningStep::Finished) };
                match Cleaner::start(log, &producers, memory_bytes, hash_key) {
                    // The log has moved to another log directory since it was selected.
                    Err(error) if error.is_not_found() => Ok(CleaningStep::Finished),
                    started => Ok(CleaningStep::InProgress(Box::new(started?), 0)),
                }
            };
            partition.on_pool(start).await
        });
        self.cleaning_outcome(started.await)
    }

    /// Runs the next step, if the disk has space for it. The cleaner is dropped on the blocking
    /// pool, because it may hold the last handle of a deleted segment.
    pub(crate) async fn clean_step(
        self: &Arc<Self>,
        mut cleaner: Box<Cleaner>,
        now: Timestamp,
    ) -> CleaningStep {
        let step = self.run_to_completion(async move |partition: Arc<Self>| {
            let _maintenance = partition.maintenance_lock.lock().await;
            let (is_in_use, needs_repair) = {
                let state = partition.state();
                (state.is_in_use(), state.log.needs_repair())
            };
            let log_dir = Arc::clone(&partition.log_dir);
            let step = move || {
                if !is_in_use {
                    return Ok((CleaningStep::Finished, None));
                }
                if needs_repair {
                    cleaner.abort();
                    return Ok((CleaningStep::Damaged, None));
                }
                if !log_dir.has_space_to_compact() {
                    cleaner.abort();
                    return Ok((CleaningStep::OutOfSpace, None));
                }
                Ok(match cleaner.step(now)? {
                    CleanerStep::Worked(bytes) => (CleaningStep::InProgress(cleaner, bytes), None),
                    CleanerStep::Done => (CleaningStep::Finished, None),
                    CleanerStep::Cleaned(segment) => {
                        (CleaningStep::InProgress(cleaner, 0), Some(segment))
                    }
                })
            };
            match partition.on_pool(step).await? {
                Ok((CleaningStep::InProgress(cleaner, _), Some(segment))) => {
                    partition.swap_cleaned_segment(cleaner, segment).await
                }
                step => Some(step.map(|(cleaning, _)| cleaning)),
            }
        });
        self.cleaning_outcome(step.await)
    }

    /// Replaces segments with the cleaned one. The caller holds `maintenance_lock`.
    async fn swap_cleaned_segment(
        &self,
        cleaner: Box<Cleaner>,
        cleaned: CleanedSegment,
    ) -> Option<Result<CleaningStep, storage::Error>> {
        let job = self.state().log.begin_swap(&cleaned);
        let Some(mut job) = job else {
            let abort = move || {
                cleaner.abort();
                drop(cleaned);
                Ok(CleaningStep::Finished)
            };
            return self.on_pool(abort).await;
        };
        let (result, job) = self.on_pool(move || (job.run(), job)).await?;
        {
            let mut state = self.state();
            state.finish_swap(&job);
            if result.is_ok() {
                state.observer.emit(&Event::Compacted { end_offset: cleaned.end_offset() });
            }
        }
        let close = move || {
            drop(cleaned);
            job.into_deleted_files()
        };
        self.delete_later(close).await;
        Some(result.map(|()| CleaningStep::InProgress(cleaner, 0)))
    }

    /// Maps a step's result to its outcome. `None` means that the step panicked.
    fn cleaning_outcome(&self, step: Option<Result<CleaningStep, storage::Error>>) -> CleaningStep {
        let failed = match &step {
            Some(Err(error)) if error.is_resource_exhausted() => CleaningStep::OutOfSpace,
            Some(Err(storage::Error::Corrupt { .. })) => CleaningStep::Damaged,
            _ => CleaningStep::Failed,
        };
        step.and_then(|step| self.ok_or_report(step)).unwrap_or(failed)
    }
}
