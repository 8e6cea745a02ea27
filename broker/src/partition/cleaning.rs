//! Compacting a partition's log, step by step. Each step is a piece of upkeep, so that syncs, retention
//! and a deletion have their turn in between; the partition's lock is held for moments only.

use std::sync::Arc;

use protocol::Timestamp;
use storage::{Cleaner, CleanerStep, LogToClean};

use super::Partition;
use crate::witness::Event;

/// How a step ended.
#[derive(Debug)]
pub(crate) enum Cleaning {
    /// So many bytes were read, and there is more to do.
    GoesOn(Box<Cleaner>, usize),
    /// The log is clean, or no longer to be cleaned.
    Ended,
    /// The disk is full. Later it may have space.
    NoRoom,
    /// Somebody has to look at the log, or the disk, first.
    Failed,
}

impl Partition {
    /// What there is to clean, if it's time to.
    pub(crate) async fn to_clean(self: &Arc<Self>, now: Timestamp) -> Option<LogToClean> {
        if !self.state().config.cleanup_policy.compact {
            return None;
        }
        let found = self.blocking(move |partition| {
            // A crash may take the high watermark back, and who is cut below it begins anew (see `State::cut`).
            let durable = partition.log_dir.durable_high_watermark(partition.name());
            let (log, has_all_replicas) = {
                let state = partition.state();
                if !state.is_in_use() || state.is_offline() {
                    return Ok(None);
                }
                let end = state.replica.last_stable_offset().min(durable);
                (state.log.to_clean(now, end)?, state.has_all_replicas())
            };
            let Some(mut log) = log else { return Ok(None) };
            if !has_all_replicas {
                log.keep_tombstones();
            }
            Ok(log.is_due()?.then_some(log))
        });
        self.or_fault(found.await?).flatten()
    }

    /// Begins to clean.
    pub(crate) async fn begin_cleaning(
        self: &Arc<Self>,
        log: LogToClean,
        memory_bytes: usize,
        hash_key: [u8; 16],
    ) -> Cleaning {
        let begun = self.blocking(move |partition| {
            let producers: Vec<_> = {
                let state = partition.state();
                if !state.is_in_use() {
                    return Ok(Cleaning::Ended);
                }
                state.replica.producers().entries().collect()
            };
            let cleaner = Cleaner::start(log, &producers, memory_bytes, hash_key)?;
            Ok(Cleaning::GoesOn(Box::new(cleaner), 0))
        });
        self.or_failed(begun.await)
    }

    /// Does the next step, if there is room for it.
    pub(crate) async fn clean(
        self: &Arc<Self>,
        mut cleaner: Box<Cleaner>,
        now: Timestamp,
    ) -> Cleaning {
        let step = self.blocking(move |partition| {
            if !partition.state().is_in_use() {
                return Ok(Cleaning::Ended);
            }
            if !partition.log_dir.has_room_to_compact() {
                cleaner.give_up();
                return Ok(Cleaning::NoRoom);
            }
            match cleaner.step(now)? {
                CleanerStep::Worked(bytes) => Ok(Cleaning::GoesOn(cleaner, bytes)),
                CleanerStep::Done => Ok(Cleaning::Ended),
                CleanerStep::Cleaned(segment) => {
                    let mut state = partition.state();
                    if !state.log.replace_segments(&segment)? {
                        drop(state);
                        cleaner.give_up();
                        return Ok(Cleaning::Ended);
                    }
                    state.sight.saw(&Event::Compacted { end_offset: segment.end_offset() });
                    Ok(Cleaning::GoesOn(cleaner, 0))
                }
            }
        });
        self.or_failed(step.await)
    }

    /// How a step ended, of which there is no result after a bug.
    fn or_failed(&self, step: Option<Result<Cleaning, storage::Error>>) -> Cleaning {
        let is_full = matches!(&step, Some(Err(fault)) if fault.is_shortage());
        let failed = if is_full { Cleaning::NoRoom } else { Cleaning::Failed };
        step.and_then(|step| self.or_fault(step)).unwrap_or(failed)
    }

    fn or_fault<T>(&self, result: Result<T, storage::Error>) -> Option<T> {
        result.map_err(|fault| self.fault(&mut self.state(), &fault)).ok()
    }
}
