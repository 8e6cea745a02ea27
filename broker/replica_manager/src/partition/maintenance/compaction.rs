//! Compacts a partition's log in steps. Each step takes `maintenance_lock` separately, so that
//! syncs, retention and deletion can run in between. The state lock is held only briefly.

use std::sync::Arc;

use base::runtime::observer::Event;
use protocol::{Offset, Timestamp, sometimes};
use replica::{Operation, Refusal};
use storage::{Cleaner, CleanerStep, Log, LogToClean};

use crate::partition::{Partition, PartitionState, StateGuard, jobs::drop_on_pool};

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
            if !state.config.cleanup_policy.compact
                || state.replica.admit(Operation::Clean).is_err()
            {
                return None;
            }
            // The cleaner relies on the transaction indexes.
            state.log.verify_txn_indexes_in(&(Offset(0)..Offset(i64::MAX)));
            if state.log.has_suspects() {
                self.request_work();
            }
        }
        let found = self.locked(Operation::Maintain, async move |this: Arc<Self>| {
            // Compact only below the checkpointed high watermark. A crash may reset the high
            // watermark to it, and a compacted log that is truncated below its high watermark
            // restarts empty.
            let (log_dir, name) = (Arc::clone(&this.log_dir), this.name.clone());
            let durable = this.on_pool(move || log_dir.durable_high_watermark(&name)).await?;
            let find = |state: &mut PartitionState| {
                let end = state.replica.last_stable_offset().min(durable);
                let mut log = state.log.log_to_clean(now, end)?;
                if state.replica.assignment().is_none_or(|it| it.isr.len() != it.replicas.len()) {
                    log.iter_mut().for_each(LogToClean::keep_tombstones);
                }
                Ok(log)
            };
            let Some(log) = this.with_segment_ages(Log::age_lookup_for_cleaning, find).await?
            else {
                return Ok(None);
            };
            let due = this.on_pool(move || Ok(log.is_due()?.then_some(log))).await?;
            this.state().check(due)
        });
        found.await.ok()?
    }

    /// Creates the cleaner for a compaction.
    pub(crate) async fn begin_cleaning(
        self: &Arc<Self>,
        log: LogToClean,
        memory_bytes: usize,
        hash_key: [u8; 16],
    ) -> CleaningStep {
        let started = self.job(
            Operation::Maintain,
            |state| {
                let producers = state.replica.producers();
                sometimes!("a compaction starts");
                sometimes!(
                    "a compaction starts during a transaction",
                    producers.first_unstable_offset().is_some()
                );
                Ok(producers.clone())
            },
            move |producers| match Cleaner::start(log, producers, memory_bytes, hash_key) {
                // The log has moved to another log directory since it was selected.
                Err(error) if error.is_not_found() => Ok(CleaningStep::Finished),
                started => Ok(CleaningStep::InProgress(Box::new(started?), 0)),
            },
            |_, step| Ok(step),
        );
        self.cleaning_outcome(started.await)
    }

    /// Runs the next step, if the disk has space for it.
    pub(crate) async fn clean_step(
        self: &Arc<Self>,
        mut cleaner: Box<Cleaner>,
        now: Timestamp,
    ) -> CleaningStep {
        let step = self.locked(Operation::Maintain, async move |this: Arc<Self>| {
            let log_dir = Arc::clone(&this.log_dir);
            let run = move |is_damaged| {
                if is_damaged || !log_dir.has_space_to_compact() {
                    cleaner.abort();
                    return Ok((
                        if is_damaged { CleaningStep::Damaged } else { CleaningStep::OutOfSpace },
                        None,
                    ));
                }
                Ok(match cleaner.step(now)? {
                    CleanerStep::Worked(bytes) => (CleaningStep::InProgress(cleaner, bytes), None),
                    CleanerStep::Cleaned(it) => (CleaningStep::InProgress(cleaner, 0), Some(it)),
                    CleanerStep::Done => (CleaningStep::Finished, None),
                })
            };
            let step = this.run_job(
                Operation::Maintain,
                |it| Ok(it.log.needs_repair()),
                run,
                |_, it| Ok(it),
            );
            let (cleaner, cleaned) = match step.await? {
                Ok((CleaningStep::InProgress(cleaner, _), Some(cleaned))) => (cleaner, cleaned),
                step => return Ok(step.map(|(cleaning, _)| cleaning)),
            };
            let event = Event::Compacted { end_offset: cleaned.end_offset() };
            let report = |state: &mut StateGuard<'_>, _: &_, is_done| {
                if is_done {
                    state.observer.emit(&event)
                }
            };
            let trash_time = this.log_dir.cluster_now().unwrap_or(now);
            let begin = |log: &Log| Some(log.keep_originals(log.begin_swap(&cleaned)?, trash_time));
            let swapped = this.swap(begin, report).await;
            drop_on_pool(cleaned);
            if let Err(Refusal::Obsolete) = swapped {
                return this.on_pool(move || cleaner.abort()).await.and(Err(Refusal::Obsolete));
            }
            Ok(swapped?.map(|()| CleaningStep::InProgress(cleaner, 0)))
        });
        self.cleaning_outcome(step.await)
    }

    fn cleaning_outcome(
        &self,
        step: Result<Result<CleaningStep, storage::Error>, Refusal>,
    ) -> CleaningStep {
        let otherwise = match &step {
            Ok(Err(error)) if error.is_resource_exhausted() => CleaningStep::OutOfSpace,
            Ok(Err(storage::Error::Corrupt { .. })) => CleaningStep::Damaged,
            Err(Refusal::Closed | Refusal::Obsolete) => CleaningStep::Finished,
            _ => CleaningStep::Failed,
        };
        step.and_then(|step| self.state().check(step)).unwrap_or(otherwise)
    }
}
