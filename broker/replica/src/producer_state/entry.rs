//! The state of one producer.

use std::collections::VecDeque;

use protocol::{
    Offset, ProducerEpoch, ProducerId, ProducerStateEntry, Sequence, Timestamp, bug,
    records::{BatchHeader, EndTransactionMarker},
    sometimes,
};

use super::TransactionStatus;

/// The number of batches retained per producer: the largest `max.in.flight.requests.per.connection`
/// that Kafka's clients allow an idempotent producer.
pub const NUM_BATCHES_TO_RETAIN: usize = 5;

/// The sequences and offsets of an appended batch, like Kafka's `BatchMetadata`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSequence {
    /// The last record's sequence.
    pub last_sequence: Sequence,
    /// The last record's offset.
    pub last_offset: Offset,
    /// The last offset minus the first. The sequences differ by the same amount.
    pub offset_delta: i32,
    /// The batch's maximum timestamp.
    pub timestamp: Timestamp,
}

impl BatchSequence {
    fn from_header(header: &BatchHeader) -> Self {
        Self {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        }
    }

    /// The first record's sequence.
    #[must_use]
    pub fn first_sequence(&self) -> Sequence {
        self.last_sequence.plus(-self.offset_delta)
    }

    /// The first record's offset.
    #[must_use]
    pub fn first_offset(&self) -> Offset {
        self.last_offset.plus(-i64::from(self.offset_delta))
    }
}

/// A producer's state in one partition, as DescribeProducers reports it (KIP-664).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer.
    pub producer_id: ProducerId,
    /// The epoch of its last batch or marker.
    pub producer_epoch: ProducerEpoch,
    /// The last sequence of that epoch; -1 if it has no batch.
    pub last_sequence: Sequence,
    /// The timestamp of its last batch or marker.
    pub last_timestamp: Timestamp,
    /// The highest coordinator epoch of its markers; -1 if it has none.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub transaction_first_offset: Option<Offset>,
}

const NO_OFFSET: Offset = Offset(-1);

/// The coordinator epoch that marks a transaction of another cluster, also in a snapshot.
const MIRRORED: i32 = -2;

/// The coordinator epoch that marks a producer which is kept only until its next marker.
const UNTIL_MARKER: i32 = -3;

/// The part of a snapshot entry that stays if the coordinator may give its epoch out again. A new producer
/// with that epoch would be fenced, or have its batches taken for duplicates. An open transaction
/// stays until its marker. An idempotent producer stays, since its id is never given out twice.
#[must_use]
pub fn forget_transactional(entry: ProducerStateEntry) -> Option<ProducerStateEntry> {
    let is_open = entry.current_txn_first_offset.is_some();
    if is_open && entry.coordinator_epoch != MIRRORED {
        return Some(ProducerStateEntry { coordinator_epoch: UNTIL_MARKER, ..entry });
    }

    let has_had_marker = entry.coordinator_epoch >= 0;
    (!has_had_marker).then_some(entry)
}

/// One producer's epoch, recent batches and open transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Producer {
    pub(super) epoch: ProducerEpoch,
    pub(super) coordinator_epoch: i32,
    pub(super) last_timestamp: Timestamp,
    pub(super) transaction_first_offset: Option<Offset>,
    /// The last batches of this epoch, oldest first.
    pub(super) batches: VecDeque<BatchSequence>,
}

impl Default for Producer {
    fn default() -> Self {
        Self {
            epoch: ProducerEpoch::default(),
            coordinator_epoch: -1,
            last_timestamp: Timestamp::default(),
            transaction_first_offset: None,
            batches: VecDeque::new(),
        }
    }
}

impl Producer {
    /// The open transaction of a batch that a mirror has copied.
    pub(super) fn mirrored(header: &BatchHeader, first_offset: Offset) -> Self {
        Self {
            epoch: header.producer_epoch,
            coordinator_epoch: MIRRORED,
            last_timestamp: header.max_timestamp,
            transaction_first_offset: Some(first_offset),
            batches: VecDeque::new(),
        }
    }

    pub(super) fn is_mirrored(&self) -> bool {
        self.coordinator_epoch == MIRRORED
    }

    pub(super) fn ends_with_marker(&self) -> bool {
        [MIRRORED, UNTIL_MARKER].contains(&self.coordinator_epoch)
    }

    /// Applies a snapshot entry: the next batch of the same epoch, or the first of a new epoch.
    pub(super) fn restore(&mut self, entry: &ProducerStateEntry) {
        self.maybe_update_epoch(entry.producer_epoch);
        self.coordinator_epoch = entry.coordinator_epoch;
        self.last_timestamp = entry.timestamp;
        self.transaction_first_offset = entry.current_txn_first_offset;

        // A producer without a batch in its epoch has an entry without offsets.
        if entry.last_offset >= Offset(0) {
            self.add_batch(BatchSequence {
                last_sequence: entry.last_sequence,
                last_offset: entry.last_offset,
                offset_delta: entry.offset_delta,
                timestamp: entry.timestamp,
            });
        }
    }

    /// The snapshot entries: one per batch, or a single one without offsets if there is no batch.
    pub(super) fn into_entries(
        self,
        producer_id: ProducerId,
    ) -> impl Iterator<Item = ProducerStateEntry> {
        let template = ProducerStateEntry {
            producer_id,
            producer_epoch: self.epoch,
            last_sequence: Sequence::default(),
            last_offset: NO_OFFSET,
            offset_delta: 0,
            timestamp: self.last_timestamp,
            coordinator_epoch: self.coordinator_epoch,
            current_txn_first_offset: self.transaction_first_offset,
        };
        let entry_without_batch = self.batches.is_empty().then_some(template);

        let last = self.batches.len().checked_sub(1);
        let skipped = if bug!(SnapshotKeepsOnlyLastBatch) { last.unwrap_or(0) } else { 0 };
        let entries =
            self.batches.into_iter().enumerate().skip(skipped).map(move |(index, batch)| {
                ProducerStateEntry {
                    last_sequence: batch.last_sequence,
                    last_offset: batch.last_offset,
                    offset_delta: batch.offset_delta,
                    // A marker may have followed the last batch; expiry counts from the marker.
                    timestamp: if Some(index) == last {
                        template.timestamp
                    } else {
                        batch.timestamp
                    },
                    ..template
                }
            });
        entry_without_batch.into_iter().chain(entries)
    }

    pub(super) fn describe(&self, producer_id: ProducerId) -> ActiveProducer {
        ActiveProducer {
            producer_id,
            producer_epoch: self.epoch,
            last_sequence: self.last_sequence().unwrap_or_default(),
            last_timestamp: self.last_timestamp,
            coordinator_epoch: self.coordinator_epoch,
            transaction_first_offset: self.transaction_first_offset,
        }
    }

    pub(super) fn status(&self) -> TransactionStatus {
        TransactionStatus {
            epoch: self.epoch,
            coordinator_epoch: self.coordinator_epoch,
            is_open: self.transaction_first_offset.is_some(),
            has_queued_marker: false,
        }
    }

    /// The last sequence of this epoch, if it has any batch.
    pub(super) fn last_sequence(&self) -> Option<Sequence> {
        self.batches.back().map(|batch| batch.last_sequence)
    }

    /// The last offset of this epoch, if it has any batch.
    pub(super) fn last_offset(&self) -> Option<Offset> {
        self.batches.back().map(|batch| batch.last_offset)
    }

    /// The retained batch with the same epoch and sequence range as `header`.
    pub(super) fn find_duplicate_batch(&self, header: &BatchHeader) -> Option<BatchSequence> {
        if header.producer_epoch != self.epoch {
            return None;
        }

        let has_same_sequences = |batch: &&BatchSequence| {
            batch.first_sequence() == header.base_sequence
                && batch.last_sequence == header.last_sequence()
        };
        let duplicate = self.batches.iter().find(has_same_sequences);

        let is_at =
            |age: usize| duplicate.is_some() && duplicate == self.batches.iter().nth_back(age);
        sometimes!("a duplicate matches a producer's last batch", is_at(0));
        sometimes!(
            "a duplicate matches a producer's second to fourth last batch",
            (1..4).any(is_at)
        );
        sometimes!("a duplicate matches a producer's fifth last batch", is_at(4));

        duplicate.copied()
    }

    pub(super) fn replay_batch(&mut self, header: &BatchHeader) {
        self.maybe_update_epoch(header.producer_epoch);
        self.add_batch(BatchSequence::from_header(header));
        self.last_timestamp = header.max_timestamp;
    }

    fn add_batch(&mut self, batch: BatchSequence) {
        if self.batches.len() == NUM_BATCHES_TO_RETAIN || bug!(OnlyLastProducerBatchCached) {
            self.batches.pop_front();
        }
        self.batches.push_back(batch);
    }

    /// Ends the open transaction, if there is one, and returns its first offset.
    pub(super) fn replay_marker(
        &mut self,
        header: &BatchHeader,
        marker: EndTransactionMarker,
    ) -> Option<Offset> {
        self.maybe_update_epoch(header.producer_epoch);
        // An operator's abort has epoch -1. It must not unfence a deposed coordinator, and a
        // snapshot must show that the producer has had a marker.
        self.coordinator_epoch = self.coordinator_epoch.max(marker.coordinator_epoch).max(0);
        self.last_timestamp = header.max_timestamp;
        self.transaction_first_offset.take()
    }

    /// Applies a marker that compaction has emptied. Its epoch still fences older ones.
    pub(super) fn replay_empty_marker(&mut self, header: &BatchHeader) {
        if header.producer_epoch > self.epoch {
            self.maybe_update_epoch(header.producer_epoch);
            self.last_timestamp = header.max_timestamp;
        }
    }

    /// Sequences start again in each epoch, so a change of the epoch drops the retained batches.
    fn maybe_update_epoch(&mut self, epoch: ProducerEpoch) {
        if self.epoch != epoch {
            sometimes!("a producer's epoch is bumped", !self.batches.is_empty());
            self.epoch = epoch;
            self.batches.clear();
        }
    }
}
