//! The coordinator's appends that wait for a roll.
//!
//! The coordinator appends under its own lock and cannot wait. Its batches get their offsets at once
//! and are written in order after the roll. They are dropped only when the leader epoch ends, which
//! also ends the coordinator's state that was built on them.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use protocol::{
    ErrorCode, Offset, Timestamp, limit, rarely, records::BatchHeader, variation::Limit,
};
use replica::AppendOrigin;
use tokio::time::sleep;

use super::append::Append;
use crate::{
    partition::{Acks, Partition, PartitionState},
    validation::ProducedBatch,
};

/// With this many bytes queued, further appends are refused.
const QUEUED_BYTES_MAX: Limit = limit!(8 << 20, 256..=16_384);

/// The pause before a write that found the disk full is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The batches that will be appended next, in order.
#[derive(Debug, Default)]
pub(crate) struct QueuedAppends {
    batches: VecDeque<(ProducedBatch, Timestamp)>,
    bytes: usize,
    records: i64,
    /// Whether a task is writing them.
    has_writer: bool,
    /// Whether the last attempt to write failed.
    is_failing: bool,
}

impl QueuedAppends {
    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The log end offset after these batches, for a log that now ends at `log_end_offset`.
    pub(crate) fn end_offset(&self, log_end_offset: Offset) -> Offset {
        log_end_offset.plus(self.records)
    }

    pub(crate) fn assert_invariants(&self) {
        let batches = || self.batches.iter().map(|(batch, _)| batch);
        assert_eq!(self.bytes, batches().map(|it| it.bytes.len()).sum::<usize>());
        assert_eq!(
            self.records,
            batches().map(|it| i64::from(it.header.record_count)).sum::<i64>()
        );
        assert!(self.has_writer || self.is_empty(), "no task writes the queued appends");
    }

    pub(crate) fn clear(&mut self) {
        *self = Self { has_writer: self.has_writer, ..Self::default() };
    }
}

impl Partition {
    /// Queues a batch. Returns its future end offset.
    ///
    /// Errors: REQUEST_TIMED_OUT if the queue is full, KAFKA_STORAGE_ERROR if it cannot be written.
    pub(crate) fn queue_append(
        self: &Arc<Self>,
        state: &mut PartitionState,
        batch: ProducedBatch,
        origin: AppendOrigin,
        now: Timestamp,
    ) -> Result<Offset, ErrorCode> {
        let ahead = state.queued.batches.iter().map(|(batch, _)| (&batch.header, batch.marker));
        state.replica.append_behind(ahead, &batch.header, Acks::All, origin)?;
        let queued = &mut state.queued;
        if queued.is_failing {
            return Err(ErrorCode::KafkaStorageError);
        }
        if queued.bytes >= QUEUED_BYTES_MAX.get() || rarely!("an append during a roll is refused") {
            return Err(ErrorCode::RequestTimedOut);
        }
        queued.bytes += batch.bytes.len();
        queued.records += i64::from(batch.header.record_count);
        queued.batches.push_back((batch, now));
        if !std::mem::replace(&mut queued.has_writer, true) {
            tokio::spawn(Arc::clone(self).write_queued());
        }
        Ok(queued.end_offset(state.log.log_end_offset()))
    }

    async fn write_queued(self: Arc<Self>) {
        loop {
            let result = match self.write_until_roll() {
                Ok(None) => return,
                Ok(Some((header, now))) => self.roll_for_leader(header, now).await,
                Err(error) => Err(error),
            };
            if result.is_err() {
                {
                    let queued = &mut self.state().queued;
                    queued.is_failing = !queued.is_empty();
                }
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Writes queued batches. Returns the first one that needs a roll, or `None` when all are written.
    fn write_until_roll(self: &Arc<Self>) -> Result<Option<(BatchHeader, Timestamp)>, ErrorCode> {
        let mut state = self.state();
        while let Some((mut batch, now)) = state.queued.batches.pop_front() {
            // The minimum ISR and the transaction were checked when the batch was queued.
            let origin = AppendOrigin::Admitted;
            let appended =
                self.try_append(&mut state, &mut batch, Append::internal(Acks::None, origin, now));
            if let Ok(Some(_)) = appended {
                state.queued.bytes -= batch.bytes.len();
                state.queued.records -= i64::from(batch.header.record_count);
                state.queued.is_failing = false;
                continue;
            }
            let header = batch.header;
            // A failure that took the replica offline has cleared the queue.
            if state.replica.leader().is_ok() {
                state.queued.batches.push_front((batch, now));
            }
            return appended.map(|_| Some((header, now))).map_err(|refused| refused.error);
        }
        state.queued = QueuedAppends::default();
        Ok(None)
    }
}
