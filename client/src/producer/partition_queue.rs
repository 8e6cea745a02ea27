//! One partition's batches: open, queued and in flight.
//!
//! With idempotence, the broker accepts the batches of a producer epoch only in sequence order, and
//! detects duplicates of the last five. The rules that follow from this:
//!
//! 1. The first batch is sent alone. A broker without state for the producer accepts any first
//!    sequence, and then rejects all lower ones for good.
//! 2. No batch is sent that would evict from the broker's five a batch that may need a retry.
//! 3. A batch rejected as out of order behind an earlier, unacknowledged one is retried.
//! 4. After a batch fails, the broker rejects all later ones, so they restart in a new epoch.
//! 5. A new epoch defeats deduplication, so it is used only for batches that certainly were not
//!    appended. A batch in doubt fails instead: the broker may have appended it and then lost its
//!    producer state.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{ErrorCode, Sequence};
use tokio::time::Instant;

use super::{
    accumulator::{BatchId, CompletedBatch, Outcome, Settings},
    batch::{Batch, BatchSequence, ProducerIdAndEpoch},
};
use crate::{deadline::after, env::Entropy, error::Error};

#[derive(Debug)]
pub(super) struct PartitionQueue<T> {
    /// The open batch, which accepts records.
    pub(super) filling: Option<(BatchId, Batch<T>)>,
    /// The size of the last closed batch, in bytes.
    filled_bytes: usize,
    /// Closed batches that wait to be sent or retried.
    queued: BTreeMap<BatchId, Batch<T>>,
    in_flight: BTreeMap<BatchId, Batch<T>>,
    pub(super) sequences: Option<SequenceState>,
    /// Set when a failed batch left a gap in the sequence, so new batches need a new epoch.
    pub(super) has_sequence_gap: bool,
    retry_at: Option<Instant>,
    /// Consecutive failures, for the backoff.
    failures: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SequenceState {
    producer: ProducerIdAndEpoch,
    next: Sequence,
    /// The number of batches that have been assigned a sequence.
    batches: u64,
    /// Whether a broker has acknowledged one of them, and so knows the next sequence.
    pub(super) is_acknowledged: bool,
}

/// The result of [`PartitionQueue::take`].
#[derive(Debug)]
pub(super) enum Next {
    /// A batch to send, now counted as in flight.
    Batch(BatchId, Bytes),
    /// The next batch needs a new producer id or epoch.
    NeedsProducerId,
    /// Nothing to send.
    Nothing,
}

/// Completed batches whose results must be reported.
pub(super) type CompletedBatches<T> = Vec<(BatchId, CompletedBatch<T>)>;

impl<T> PartitionQueue<T> {
    pub(super) fn new() -> Self {
        Self {
            filling: None,
            filled_bytes: 0,
            queued: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            sequences: None,
            has_sequence_gap: false,
            retry_at: None,
            failures: 0,
        }
    }

    /// Closes the open batch. The next record starts a new one.
    pub(super) fn close(&mut self) {
        if let Some((id, batch)) = self.filling.take() {
            self.filled_bytes = batch.size_in_bytes();
            self.queued.insert(id, batch);
        }
    }

    /// The initial capacity of the next batch, in bytes: the last batch's size, rounded up. Busy
    /// partitions fill batches without reallocating, and thousands of quiet ones do not each
    /// reserve a full batch.
    pub(super) fn capacity(&self, batch_bytes: usize) -> usize {
        self.filled_bytes.next_power_of_two().min(batch_bytes)
    }

    /// The next batch to send.
    fn next(&self) -> Option<(BatchId, &Batch<T>)> {
        let queued = self.queued.first_key_value().map(|(id, batch)| (*id, batch));
        queued.or_else(|| self.filling.as_ref().map(|(id, batch)| (*id, batch)))
    }

    /// The uncompressed size of the next batch to send, in bytes.
    pub(super) fn next_bytes(&self) -> usize {
        self.next().map_or(0, |(_, batch)| batch.size_in_bytes())
    }

    /// The time from which the next batch may be sent, given a producer id. `None` if nothing can
    /// be sent until another event occurs.
    pub(super) fn due_at(&self, settings: &Settings, flush: BatchId) -> Option<Instant> {
        let (id, next) = self.next()?;
        let is_idle = self.in_flight.is_empty();
        let awaits_first_ack = self.sequences.is_some_and(|sequences| !sequences.is_acknowledged);
        // Retries are sent one at a time, so that they are not reordered again.
        let limit = if next.is_retry || awaits_first_ack { 1 } else { settings.in_flight_max };
        let needs_new_epoch = self.has_sequence_gap && next.sequence.is_none();
        if self.in_flight.len() >= limit || needs_new_epoch && !is_idle {
            return None;
        }
        if next.sequence.is_none() && self.dedup_window_needed() >= settings.in_flight_max {
            return None;
        }
        let lingers = self.queued.is_empty() && id >= flush;
        let due_at =
            if lingers { after(next.created_at, settings.linger) } else { next.created_at };
        Some(self.retry_at.map_or(due_at, |until| until.max(due_at)))
    }

    /// The number of batches that a broker must remember to deduplicate the oldest one in flight:
    /// that batch and all sent after it. This can exceed the number in flight, for example if the
    /// oldest is stuck at a former leader while later ones are acknowledged.
    fn dedup_window_needed(&self) -> usize {
        let oldest = self.in_flight.values().find_map(|batch| batch.sequence);
        let sent = self.sequences.map(|sequences| sequences.batches);
        let behind = oldest.zip(sent).map_or(0, |(oldest, sent)| sent - oldest.batches_before);
        usize::try_from(behind).unwrap_or(usize::MAX)
    }

    /// Takes the next batch to send. Call it only when the queue is due.
    pub(super) fn take(
        &mut self,
        settings: &Settings,
        producer: Option<ProducerIdAndEpoch>,
        completed: &mut CompletedBatches<T>,
    ) -> Next {
        if self.queued.is_empty() {
            self.close();
        }
        let Some((&id, next)) = self.queued.first_key_value() else { return Next::Nothing };
        if settings.is_idempotent && next.sequence.is_none() {
            let abandoned = self
                .sequences
                .filter(|_| self.has_sequence_gap)
                .map(|abandoned| abandoned.producer);
            let Some(producer) = producer.filter(|producer| Some(*producer) != abandoned) else {
                return Next::NeedsProducerId;
            };
            if self.has_sequence_gap {
                self.reset_sequences(completed);
            }
            let batch = self.queued.get_mut(&id).expect("found above");
            let first =
                SequenceState { producer, next: Sequence(0), batches: 0, is_acknowledged: false };
            let sequences = self.sequences.get_or_insert(first);
            let SequenceState { producer, next: base_sequence, batches: batches_before, .. } =
                *sequences;
            sequences.next = base_sequence.plus(batch.record_count());
            sequences.batches += 1;
            batch.sequence = Some(BatchSequence { producer, base_sequence, batches_before });
        }
        let mut batch = self.queued.remove(&id).expect("found above");
        let bytes = batch.seal(settings.codec, settings.is_transactional);
        self.in_flight.insert(id, batch);
        Next::Batch(id, bytes)
    }

    /// Abandons the epoch. Queued batches will get new sequences, except those in doubt, which
    /// fail.
    pub(super) fn reset_sequences(&mut self, completed: &mut CompletedBatches<T>) {
        assert!(self.in_flight.is_empty(), "cannot change epoch with batches in flight");
        self.sequences = None;
        self.has_sequence_gap = false;
        for (id, mut batch) in std::mem::take(&mut self.queued) {
            batch.sequence = None;
            match batch.in_doubt.take() {
                Some(error) => {
                    completed.push((
                        id,
                        CompletedBatch { receipt: batch.completion, result: Err(error) },
                    ));
                }
                None => {
                    self.queued.insert(id, batch);
                }
            }
        }
    }

    /// After MESSAGE_TOO_LARGE, splits the batch in two and queues both halves. Returns the second
    /// half's id, or `None` if the batch is not split.
    ///
    /// The halves keep their sequence numbers, so later batches remain valid. This is safe only if
    /// no earlier attempt can have appended the whole batch.
    pub(super) fn split(&mut self, id: BatchId, outcome: &Outcome) -> Option<BatchId> {
        let code = outcome.as_ref().err().and_then(Error::code);
        let batch = self.in_flight.get(&id).expect("a batch with a result is in flight");
        let is_not_appended = batch.in_doubt.is_none();
        if code != Some(ErrorCode::MessageTooLarge) || batch.record_count() < 2 || !is_not_appended
        {
            return None;
        }
        let mut batch = self.in_flight.remove(&id).expect("found above");
        batch.is_retry = true;
        let second = batch.split();
        let second_id = id.split_at(batch.record_count());
        self.queued.insert(id, batch);
        self.queued.insert(second_id, second);
        Some(second_id)
    }

    /// Handles the result of sending a batch. Returns the completed batch, or `None` if it will be
    /// retried.
    pub(super) fn handle_result(
        &mut self,
        settings: &Settings,
        id: BatchId,
        outcome: Outcome,
        now: Instant,
        entropy: &dyn Entropy,
    ) -> Option<CompletedBatch<T>> {
        let mut batch = self.in_flight.remove(&id).expect("a batch with a result is in flight");
        let error = match outcome {
            Ok(appended) => {
                self.failures = 0;
                if let Some(sequences) = &mut self.sequences {
                    sequences.is_acknowledged = true;
                }
                return Some(CompletedBatch { receipt: batch.completion, result: Ok(appended) });
            }
            Err(error) => error,
        };
        if error.leaves_in_doubt() {
            batch.in_doubt = Some(error.clone());
        }
        match self.retry_decision(settings, id, &batch, &error, now) {
            RetryDecision::Fail => return Some(self.fail(batch, error)),
            RetryDecision::Retry => {}
            RetryDecision::RetryInNewEpoch => batch.sequence = None,
        }
        // The batches in flight fail together, and count as one failure.
        if self.retry_at.is_none_or(|at| at <= now) {
            self.failures += 1;
        }
        self.retry_at =
            Some(now + settings.backoff.for_error(&error).after(self.failures, entropy));
        batch.failures += 1;
        batch.is_retry = true;
        batch.last_error = Some(error);
        self.queued.insert(id, batch);
        None
    }

    fn retry_decision(
        &self,
        settings: &Settings,
        id: BatchId,
        batch: &Batch<T>,
        error: &Error,
        now: Instant,
    ) -> RetryDecision {
        let is_expired = after(batch.created_at, settings.delivery_timeout) <= now;
        if is_expired || batch.failures >= settings.retries {
            return RetryDecision::Fail;
        }
        let is_out_of_order = error.code() == Some(ErrorCode::OutOfOrderSequenceNumber);
        if is_out_of_order && batch.sequence.is_some() {
            let mut in_flight = self.in_flight.keys();
            let mut waiting = self.queued.iter().filter(|(_, batch)| batch.sequence.is_some());
            let is_behind = in_flight.next().is_some_and(|other| *other < id)
                || waiting.next().is_some_and(|(other, _)| *other < id);
            return match (is_behind, self.has_sequence_gap, &batch.in_doubt) {
                (true, ..) => RetryDecision::Retry,
                (false, true, None) => RetryDecision::RetryInNewEpoch,
                (false, true, Some(_)) => RetryDecision::Fail,
                // The batch may have overtaken an earlier one that has completed since. Retry it
                // alone.
                (false, false, _) if !batch.is_retry => RetryDecision::Retry,
                // No earlier batch is outstanding, so the broker has lost acknowledged data.
                (false, false, _) => RetryDecision::Fail,
            };
        }
        let is_retriable = error.is_retriable() || error.is_concurrent_transactions();
        if is_retriable { RetryDecision::Retry } else { RetryDecision::Fail }
    }

    /// Fails a batch. If an earlier attempt left it in doubt, reports that attempt's error, because
    /// a rejection would imply that the records were not appended.
    fn fail(&mut self, mut batch: Batch<T>, error: Error) -> CompletedBatch<T> {
        // The batch's sequence numbers are consumed, whether or not the broker appended it.
        self.has_sequence_gap |= batch.sequence.is_some();
        let error = batch.in_doubt.take().unwrap_or(error);
        CompletedBatch { receipt: batch.completion, result: Err(error) }
    }

    /// Fails a batch whose delivery timeout has passed. If it is in flight, it stays tracked,
    /// because its response determines the sequence state.
    pub(super) fn expire(
        &mut self,
        id: BatchId,
        error: impl FnOnce(Option<Error>) -> Error,
    ) -> CompletedBatch<T> {
        if let Some(batch) = self.in_flight.get_mut(&id) {
            let result = Err(error(batch.last_error.take()));
            return CompletedBatch { receipt: batch.completion.take(), result };
        }
        if self.filling.as_ref().is_some_and(|(filling, _)| *filling == id) {
            self.close();
        }
        let mut batch =
            self.queued.remove(&id).expect("an incomplete batch is open, queued or in flight");
        self.has_sequence_gap |= batch.sequence.is_some();
        let result = Err(error(batch.last_error.take()));
        CompletedBatch { receipt: batch.completion, result }
    }

    /// Fails every batch that is not in flight.
    pub(super) fn fail_all(&mut self, error: &Error) -> CompletedBatches<T> {
        self.close();
        let all = std::mem::take(&mut self.queued).into_iter();
        all.map(|(id, batch)| (id, self.fail(batch, error.clone()))).collect()
    }
}

enum RetryDecision {
    /// Report the error.
    Fail,
    /// Resend the batch unchanged.
    Retry,
    /// Resend the batch with a new epoch and sequence.
    RetryInNewEpoch,
}
