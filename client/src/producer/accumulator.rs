//! The record accumulator: all unacknowledged batches, by partition. It does no I/O: time and
//! randomness are arguments, and batches to send and results to report are return values.
//!
//! The cost of an event depends only on the partitions that it affects. Two ordered indexes make
//! this possible: partitions by the time they become ready, and batches by delivery deadline.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use protocol::{Offset, Timestamp, TopicPartition};
use tokio::time::Instant;

use super::{
    ProducerRecord,
    batch::{Batch, Codec, Completion, ProducerIdAndEpoch},
    partition_queue::{CompletedBatches, Next, PartitionQueue},
};
use crate::{backoff::Backoff, deadline::after, env::Entropy, error::Error};

/// The accumulator's settings, derived from the producer options.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) batch_bytes: usize,
    pub(super) linger: Duration,
    pub(super) delivery_timeout: Duration,
    pub(super) retries: u32,
    pub(super) is_idempotent: bool,
    pub(super) is_transactional: bool,
    /// The maximum number of batches in flight per partition.
    pub(super) in_flight_max: usize,
    pub(super) codec: Codec,
    pub(super) backoff: Backoff,
}

/// Identifies a batch and orders it within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchId {
    /// A counter shared by all partitions.
    number: u64,
    /// After a split, the index of this part's first record in the original batch; otherwise 0.
    first_record: i32,
}

impl BatchId {
    /// The id of the part that starts after the first `record_count` records.
    pub(super) fn split_at(self, record_count: i32) -> Self {
        Self { first_record: self.first_record + record_count, ..self }
    }
}

/// The result of sending a batch.
pub(super) type Outcome = Result<Appended, Error>;

/// The broker's acknowledgement of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Appended {
    /// The first record's offset, if the broker reported it.
    pub(super) base_offset: Option<Offset>,
    /// The timestamp of all records, if the topic uses LogAppendTime.
    pub(super) log_append_time: Option<Timestamp>,
}

/// The result of appending a record: its batch's token and its index in that batch.
#[derive(Debug)]
pub(super) struct AppendResult<T> {
    pub(super) token: Arc<T>,
    pub(super) index: i32,
    /// Whether the append moved [`Accumulator::wake_at`] earlier.
    pub(super) is_due_earlier: bool,
}

/// A completed batch whose result must be reported.
#[derive(Debug)]
pub(super) struct CompletedBatch<T> {
    /// `None` if the result was already reported, because the batch expired in flight.
    pub(super) receipt: Option<Completion<T>>,
    pub(super) result: Outcome,
}

/// A batch to send.
#[derive(Debug)]
pub(super) struct ReadyBatch {
    pub(super) to: TopicPartition,
    pub(super) id: BatchId,
    pub(super) bytes: Bytes,
}

/// All of a producer's batches. `T` is the token through which a batch's result is reported.
#[derive(Debug)]
pub(super) struct Accumulator<T> {
    settings: Settings,
    producer_id: Option<ProducerIdAndEpoch>,
    queues: BTreeMap<TopicPartition, Entry<T>>,
    /// Partitions ordered by the time at which they become ready.
    due_times: BTreeSet<(Instant, TopicPartition)>,
    /// Partitions that wait for a producer id. They are not in `due_times` meanwhile.
    awaiting_producer_id: BTreeSet<TopicPartition>,
    /// The batches whose result is not yet reported, with their delivery deadlines.
    incomplete: BTreeMap<BatchId, (Instant, TopicPartition)>,
    /// Results that wait to be reported.
    completed: Vec<CompletedBatch<T>>,
    next_number: u64,
    /// Batches with a lower id do not linger.
    flush_before: BatchId,
}

#[derive(Debug)]
struct Entry<T> {
    queue: PartitionQueue<T>,
    state: ScheduleState,
}

/// The scheduling state of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScheduleState {
    /// Nothing can be sent until another event occurs.
    Idle,
    /// In `due_times`, at this time.
    DueAt(Instant),
    /// Returned by [`Accumulator::ready`] and not yet taken from, or waiting for a producer id.
    Ready,
}

impl<T> Accumulator<T> {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            producer_id: None,
            queues: BTreeMap::new(),
            due_times: BTreeSet::new(),
            awaiting_producer_id: BTreeSet::new(),
            incomplete: BTreeMap::new(),
            completed: Vec::new(),
            next_number: 0,
            flush_before: BatchId { number: 0, first_record: 0 },
        }
    }

    /// Appends a record. Calls `new_batch` for the time and a token only if the record opens a
    /// batch.
    pub(super) fn append(
        &mut self,
        to: &TopicPartition,
        record: &ProducerRecord,
        timestamp: Timestamp,
        new_batch: impl FnOnce() -> (Instant, T),
    ) -> AppendResult<T> {
        let batch_bytes = self.settings.batch_bytes;
        let Entry { queue, .. } = match self.queues.get_mut(to) {
            Some(entry) => entry,
            None => {
                let entry = Entry { queue: PartitionQueue::new(), state: ScheduleState::Idle };
                self.queues.entry(to.clone()).or_insert(entry)
            }
        };
        let size = record.size_in_bytes_max();
        if queue.filling.as_ref().is_some_and(|(_, b)| b.size_in_bytes() + size > batch_bytes) {
            queue.close();
        }
        let mut opened = None;
        let capacity = queue.capacity(batch_bytes);
        let (_, batch) = queue.filling.get_or_insert_with(|| {
            let id = BatchId { number: self.next_number, first_record: 0 };
            self.next_number += 1;
            let (now, token) = new_batch();
            opened = Some((id, after(now, self.settings.delivery_timeout)));
            (id, Batch::new(now, token, capacity))
        });
        let (index, token) = batch.append(record, timestamp);
        let is_full = batch.size_in_bytes() >= batch_bytes;
        if is_full {
            queue.close();
        }
        if opened.is_none() && !is_full {
            return AppendResult { token, index, is_due_earlier: false };
        }
        let before = self.wake_at();
        if let Some((id, deadline)) = opened {
            self.incomplete.insert(id, (deadline, to.clone()));
        }
        self.schedule(to);
        let after = self.wake_at();
        let is_due_earlier = before.is_none_or(|before| after.is_some_and(|at| at < before));
        AppendResult { token, index, is_due_earlier }
    }

    /// The partitions that have a batch ready, longest-waiting first. A partition is not returned
    /// again until it is [taken from](Accumulator::take) or put back.
    pub(super) fn ready(&mut self, now: Instant) -> Vec<TopicPartition> {
        let mut ready = Vec::new();
        while self.due_times.first().is_some_and(|(at, _)| *at <= now) {
            let (_, partition) = self.due_times.pop_first().expect("checked by the loop condition");
            self.entry(&partition).state = ScheduleState::Ready;
            ready.push(partition);
        }
        ready
    }

    /// The size of a partition's next batch, before compression, in bytes.
    pub(super) fn next_bytes(&self, of: &TopicPartition) -> usize {
        self.queues.get(of).map_or(0, |entry| entry.queue.next_bytes())
    }

    /// Takes the next batch of a partition returned by [`Accumulator::ready`]. Returns `None` if it
    /// is no longer ready or needs a producer id.
    pub(super) fn take(&mut self, from: &TopicPartition, now: Instant) -> Option<ReadyBatch> {
        let (settings, flush, producer_id) = (&self.settings, self.flush_before, self.producer_id);
        let Entry { queue, state } =
            self.queues.get_mut(from).expect("a ready partition has a queue");
        assert_eq!(*state, ScheduleState::Ready, "{from} was not returned as ready");
        let mut completed = CompletedBatches::new();
        let next = match queue.due_at(settings, flush) {
            Some(at) if at <= now => queue.take(settings, producer_id, &mut completed),
            _ => Next::Nothing,
        };
        self.complete(completed);
        if matches!(next, Next::NeedsProducerId) {
            self.awaiting_producer_id.insert(from.clone());
            return None;
        }
        self.entry(from).state = ScheduleState::Idle;
        self.schedule(from);
        let Next::Batch(id, bytes) = next else { return None };
        Some(ReadyBatch { to: from.clone(), id, bytes })
    }

    /// Reschedules a partition returned by [`Accumulator::ready`] without taking a batch.
    pub(super) fn put_back(&mut self, partition: &TopicPartition) {
        self.entry(partition).state = ScheduleState::Idle;
        self.schedule(partition);
    }

    /// Whether batches are waiting for a new producer id or epoch.
    pub(super) fn needs_producer_id(&self) -> bool {
        !self.awaiting_producer_id.is_empty()
    }

    /// The current producer id and epoch.
    pub(super) fn producer_id(&self) -> Option<ProducerIdAndEpoch> {
        self.producer_id
    }

    /// Sets the producer id and epoch, or clears them if the brokers no longer accept them.
    pub(super) fn set_producer_id(&mut self, producer_id: Option<ProducerIdAndEpoch>) {
        self.producer_id = producer_id;
        for partition in std::mem::take(&mut self.awaiting_producer_id) {
            self.entry(&partition).state = ScheduleState::Idle;
            self.schedule(&partition);
        }
    }

    /// Sets the producer id and epoch, and restarts every partition at sequence 0. No batch may be
    /// in flight.
    pub(super) fn start_epoch(&mut self, producer_id: ProducerIdAndEpoch) {
        let mut completed = CompletedBatches::new();
        self.queues.values_mut().for_each(|entry| entry.queue.reset_sequences(&mut completed));
        self.complete(completed);
        self.set_producer_id(Some(producer_id));
    }

    /// Whether a failed batch has left a partition unusable in this epoch.
    pub(super) fn has_sequence_gap(&self) -> bool {
        self.queues.values().any(|entry| entry.queue.has_sequence_gap)
    }

    /// Handles the result of sending a batch: completes, retries or splits it.
    pub(super) fn handle_result(
        &mut self,
        of: &TopicPartition,
        id: BatchId,
        outcome: Outcome,
        now: Instant,
        entropy: &dyn Entropy,
    ) {
        let queue = &mut self.queues.get_mut(of).expect("a sent batch has a queue").queue;
        if let Some(second) = queue.split(id, &outcome) {
            let deadline =
                self.incomplete.get(&id).expect("a batch that is split is incomplete").clone();
            self.incomplete.insert(second, deadline);
        } else if let Some(completed) =
            queue.handle_result(&self.settings, id, outcome, now, entropy)
        {
            self.complete(vec![(id, completed)]);
        }
        self.schedule(of);
    }

    /// Fails the batches whose delivery timeout has passed.
    pub(super) fn expire(&mut self, now: Instant) {
        let after = self.settings.delivery_timeout;
        while let Some(first) = self.incomplete.first_entry().filter(|first| first.get().0 <= now) {
            let (id, (_, partition)) = first.remove_entry();
            let completed = self.entry(&partition).queue.expire(id, |last| {
                let partition = partition.clone();
                Error::DeliveryTimedOut { partition, after, last: last.map(Box::new) }
            });
            self.complete(vec![(id, completed)]);
            self.schedule(&partition);
        }
    }

    /// Fails every batch that is not in flight.
    pub(super) fn fail_all(&mut self, error: &Error) {
        let failed: Vec<_> = self
            .queues
            .iter_mut()
            .map(|(partition, entry)| (partition.clone(), entry.queue.fail_all(error)))
            .collect();
        for (partition, completed) in failed {
            self.complete(completed);
            self.schedule(&partition);
        }
    }

    /// Takes the results that have accumulated since the last call.
    pub(super) fn take_completed(&mut self) -> Vec<CompletedBatch<T>> {
        std::mem::take(&mut self.completed)
    }

    /// Ends the linger of all current batches. Returns the id to pass to
    /// [`Accumulator::is_complete`].
    pub(super) fn flush(&mut self) -> BatchId {
        self.flush_before = BatchId { number: self.next_number, first_record: 0 };
        let partitions: Vec<_> = self.queues.keys().cloned().collect();
        partitions.iter().for_each(|partition| self.schedule(partition));
        self.flush_before
    }

    /// Whether every batch with an id below `before` has completed.
    pub(super) fn is_complete(&self, before: BatchId) -> bool {
        self.incomplete.first_key_value().is_none_or(|(oldest, _)| *oldest >= before)
    }

    /// Whether the result of every batch has been taken.
    pub(super) fn is_empty(&self) -> bool {
        self.incomplete.is_empty() && self.completed.is_empty()
    }

    /// The next time at which a partition becomes ready or a batch expires.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let due = self.due_times.first().map(|(at, _)| *at);
        let expiry = self.incomplete.first_key_value().map(|(_, (deadline, _))| *deadline);
        due.into_iter().chain(expiry).min()
    }

    fn entry(&mut self, of: &TopicPartition) -> &mut Entry<T> {
        self.queues.get_mut(of).expect("partition queues are never removed")
    }

    fn complete(&mut self, completed: CompletedBatches<T>) {
        for (id, settled) in completed {
            self.incomplete.remove(&id);
            self.completed.push(settled);
        }
    }

    /// Updates a partition's entry in `due_times` after its queue has changed.
    fn schedule(&mut self, partition: &TopicPartition) {
        let (settings, flush) = (&self.settings, self.flush_before);
        let Entry { queue, state } =
            self.queues.get_mut(partition).expect("partition queues are never removed");
        let due = queue.due_at(settings, flush).map_or(ScheduleState::Idle, ScheduleState::DueAt);
        if *state == ScheduleState::Ready || *state == due {
            return;
        }
        if let ScheduleState::DueAt(at) = std::mem::replace(state, due) {
            self.due_times.remove(&(at, partition.clone()));
        }
        if let ScheduleState::DueAt(at) = due {
            self.due_times.insert((at, partition.clone()));
        }
    }
}

#[cfg(test)]
mod tests;
