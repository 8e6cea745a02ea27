//! Producer state: a partition's idempotent and transactional producers (KIP-98), as in Kafka 4.
//!
//! The partition keeps each producer's epoch and last five batches, to detect duplicates and reject
//! sequence gaps. The state is derived from batch headers and markers, so followers and restarted
//! brokers rebuild the same state as the leader.

mod entry;
mod mirrored;
mod table;
mod transactions;

#[cfg(test)]
mod tests;

use std::{borrow::Cow, ops::Range};

use protocol::{
    ErrorCode, LeaderEpoch, Offset, ProducerId, ProducerStateEntry, Sequence, Timestamp,
    records::{BatchHeader, EndTransactionMarker},
    sometimes,
};

use entry::Producer;
pub use entry::{ActiveProducer, BatchSequence, NUM_BATCHES_TO_RETAIN, forget_transactional};
use table::ProducerTable;
pub use transactions::CompletedTransaction;
pub(crate) use transactions::TransactionStatus;
use transactions::Transactions;

/// The result of a successful sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    /// The batch has the next sequence, or has no producer id.
    Next,
    /// The batch duplicates this earlier one.
    Duplicate(BatchSequence),
}

/// The producers of one partition, like Kafka's `ProducerStateManager`. A clone shares the idle
/// ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerStates {
    producers: ProducerTable,
    transactions: Transactions,
    /// A mirror has copied the batches of lower leader epochs.
    first_local_epoch: LeaderEpoch,
    /// See [`ProducerStates::unstable_until_deleted`].
    before_gap: Option<Range<Offset>>,
}

impl ProducerStates {
    /// Creates an empty state.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Loads a snapshot: either Ottla's, with one entry per retained batch, or Kafka's, with one
    /// entry per producer.
    pub fn from_snapshot(entries: impl IntoIterator<Item = ProducerStateEntry>) -> Self {
        let mut states = Self::new();
        for entry in entries {
            // The entry without a producer id holds the end of a mirror's gap.
            if entry.producer_id == ProducerId::default() {
                states.restore_gap(&entry);
            } else {
                states.producers.get_or_insert(entry.producer_id).restore(&entry);
            }
        }

        // A producer may have several entries, and only its last one counts for its transaction.
        for (producer_id, producer) in states.producers.iter() {
            if let Some(first_offset) = producer.transaction_first_offset {
                states.transactions.begin(producer_id, first_offset);
            }
        }
        states
    }

    /// The snapshot entries, ordered by producer id: one per retained batch, oldest first.
    ///
    /// Kafka writes only the last batch, but can read this form, since a producer's later entry
    /// replaces the earlier one. Without the older batches, a retry of one of them would look like
    /// a sequence gap, and the producer could not know which records were stored.
    pub fn entries(&self) -> impl Iterator<Item = ProducerStateEntry> {
        let producers =
            self.producers.iter().flat_map(|(id, producer)| producer.into_owned().into_entries(id));
        self.gap_entry().into_iter().chain(producers)
    }

    /// An estimate of the memory that the producers take.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.producers.memory_bytes()
    }

    fn producer_in_transaction(&self, id: ProducerId) -> Cow<'_, Producer> {
        self.producers.get(id).expect("a producer with an open transaction is kept")
    }

    /// The number of producers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    /// Whether there are no producers.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// Checks the producer epoch and sequence of a validated client batch.
    ///
    /// The rules, in Kafka's order:
    /// 1. A batch that matches one of the last five batches of the same epoch is a duplicate.
    /// 2. An older epoch gets INVALID_PRODUCER_EPOCH. (The coordinator's equivalent,
    ///    PRODUCER_FENCED, would be fatal to a client that only needs to start over.)
    /// 3. An unknown producer may start at any sequence, because its state may have expired or been
    ///    deleted with the start of the log (KIP-360).
    /// 4. A newer epoch must start at sequence 0, or gets OUT_OF_ORDER_SEQUENCE_NUMBER.
    /// 5. The first sequence must follow the previous batch's last, wrapping to 0 after 2^31 - 1.
    ///    Otherwise the error is OUT_OF_ORDER_SEQUENCE_NUMBER, also for a duplicate too old to be
    ///    detected. (Kafka no longer uses DUPLICATE_SEQUENCE_NUMBER.)
    /// 6. A non-transactional batch during an open transaction gets INVALID_TXN_STATE.
    ///
    /// # Errors
    /// The error codes above.
    pub fn check(&self, header: &BatchHeader) -> Result<SequenceCheck, ErrorCode> {
        if !header.has_producer_id() {
            return Ok(SequenceCheck::Next);
        }
        let Some(producer) = self.producers.get(header.producer_id) else {
            return Ok(SequenceCheck::Next);
        };

        if let Some(batch) = producer.find_duplicate_batch(header) {
            return Ok(SequenceCheck::Duplicate(batch));
        }
        if header.producer_epoch < producer.epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }

        let next_sequence = if header.producer_epoch == producer.epoch {
            producer.last_sequence().map_or(Sequence(0), |last| last.plus(1))
        } else {
            Sequence(0)
        };
        if header.base_sequence != next_sequence {
            sometimes!("a produce gets OUT_OF_ORDER_SEQUENCE_NUMBER");
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }

        let in_transaction = producer.transaction_first_offset.is_some();
        if in_transaction && !header.attributes.is_transactional() {
            return Err(ErrorCode::InvalidTxnState);
        }
        Ok(SequenceCheck::Next)
    }

    /// Whether a batch that [`ProducerStates::check`] refuses for its sequence comes after all of its
    /// producer's batches, and so cannot be a retry of one.
    pub(crate) fn is_ahead(&self, header: &BatchHeader) -> bool {
        let Some(producer) = self.producers.get(header.producer_id) else { return false };
        if producer.transaction_first_offset.is_some() && !header.attributes.is_transactional() {
            return false;
        }

        // Sequences wrap, so half of them count as later ones.
        let last = producer.last_sequence().filter(|_| header.producer_epoch == producer.epoch);
        last.is_none_or(|last| {
            let distance = header.base_sequence.0.wrapping_sub(last.0) & i32::MAX;
            (1..=i32::MAX / 2).contains(&distance)
        })
    }

    /// The offset of the last record in a producer's current epoch.
    #[must_use]
    pub fn last_offset(&self, producer_id: ProducerId) -> Option<Offset> {
        self.producers.get(producer_id)?.last_offset()
    }

    /// Applies a batch from the log. For a control batch, `marker` is its transaction marker, or
    /// `None` if compaction removed the record.
    ///
    /// Nothing is validated here: the leader's log is authoritative.
    pub fn replay(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTransactionMarker>,
    ) -> Option<CompletedTransaction> {
        if self.is_mirrored(header) {
            return self.replay_mirrored(header, marker);
        }
        if !header.attributes.is_control() {
            self.before_local_batch();
        }
        if !header.has_producer_id() {
            return None;
        }

        if header.attributes.is_control() {
            let Some(marker) = marker else {
                self.producers.get_or_insert(header.producer_id).replay_empty_marker(header);
                return None;
            };
            return self.replay_marker(header, marker);
        }

        let producer = self.producers.get_or_insert(header.producer_id);
        producer.replay_batch(header);

        let opens_transaction =
            header.attributes.is_transactional() && producer.transaction_first_offset.is_none();
        if opens_transaction {
            producer.transaction_first_offset = Some(header.base_offset);
            self.transactions.begin(header.producer_id, header.base_offset);
        }
        None
    }

    fn replay_marker(
        &mut self,
        header: &BatchHeader,
        marker: EndTransactionMarker,
    ) -> Option<CompletedTransaction> {
        let producer = self.producers.get_or_insert(header.producer_id);
        let ends_with_marker = producer.ends_with_marker();
        let first_offset = producer.replay_marker(header, marker);

        // A producer of another history must leave no state, because one of this history may have
        // the same id.
        if ends_with_marker {
            self.producers.remove(header.producer_id);
        }

        // A marker completes no transaction in a partition that the transaction didn't write to.
        let completed = CompletedTransaction {
            producer_id: header.producer_id,
            first_offset: first_offset?,
            last_offset: header.last_offset(),
            committed: marker.committed,
        };
        self.transactions.complete(&completed);
        Some(completed)
    }

    /// A producer's status once the `queued` batches are appended too.
    pub(crate) fn transaction_status<'a>(
        &self,
        producer_id: ProducerId,
        queued: impl IntoIterator<Item = (&'a BatchHeader, Option<EndTransactionMarker>)>,
    ) -> TransactionStatus {
        let mut status = self.producers.get(producer_id).unwrap_or_default().status();
        for (header, marker) in queued {
            if header.producer_id == producer_id {
                status = status.after_queued(header, marker);
            }
        }
        status
    }

    /// This cluster's producers, ordered by id.
    pub fn active_producers(&self) -> impl Iterator<Item = ActiveProducer> {
        let local = self.producers.iter().filter(|(_, producer)| !producer.is_mirrored());
        local.map(|(producer_id, producer)| producer.describe(producer_id))
    }

    /// This cluster's producers with an open transaction, the oldest transaction first.
    pub fn open_transactions(&self) -> impl Iterator<Item = ActiveProducer> {
        self.transactions
            .open_producers()
            .map(|id| (id, self.producer_in_transaction(id)))
            .filter(|(_, producer)| !producer.is_mirrored())
            .map(|(id, producer)| producer.describe(id))
    }

    /// Whether the partition has state for a producer.
    #[must_use]
    pub fn contains(&self, producer_id: ProducerId) -> bool {
        self.producers.get(producer_id).is_some()
    }

    /// Removes producers whose last batch timestamp is older than `producer.id.expiration.ms`.
    /// Keeps those with an open transaction, and those that wrote at or after `active_from`: a
    /// producer that copies records with old timestamps is still active.
    pub fn expire(&mut self, now: Timestamp, expiration_ms: i64, active_from: Offset) {
        self.producers.retain(|producer| {
            producer.transaction_first_offset.is_some()
                || producer.last_offset() >= Some(active_from)
                || now.0.saturating_sub(producer.last_timestamp.0) < expiration_ms
        });
    }

    /// The first offset of the oldest transaction that is open or whose marker isn't replicated
    /// yet.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        self.transactions.first_unstable_offset()
    }

    /// The last stable offset once `completed` is replicated: the start of the first transaction
    /// still open, or the offset after the marker. The transaction index stores it, to bound a
    /// reader's search for aborted transactions.
    #[must_use]
    pub fn last_stable_offset(&self, completed: &CompletedTransaction) -> Offset {
        let after = completed.last_offset.plus(1);
        self.transactions.first_open_offset().map_or(after, |offset| offset.min(after))
    }

    /// Marks the transactions that ended below the high watermark as stable.
    pub fn on_high_watermark_updated(&mut self, high_watermark: Offset) {
        self.transactions.on_high_watermark_updated(high_watermark);
    }
}

impl storage::ProducerState for ProducerStates {
    fn entries(&self) -> Box<dyn Iterator<Item = ProducerStateEntry> + '_> {
        Box::new(self.entries())
    }

    fn last_entry(&self, producer_id: ProducerId) -> Option<ProducerStateEntry> {
        if producer_id == ProducerId::default() {
            return self.gap_entry();
        }
        self.producers.get(producer_id)?.into_owned().into_entries(producer_id).last()
    }

    fn open_entries(&self) -> Vec<ProducerStateEntry> {
        self.transactions.open_producers().filter_map(|id| self.last_entry(id)).collect()
    }
}
