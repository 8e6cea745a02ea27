//! The transactions that hold back the last stable offset.

use std::collections::BTreeMap;

use protocol::{
    Offset, ProducerEpoch, ProducerId,
    records::{BatchHeader, EndTransactionMarker},
};

/// The part of a producer's state that decides on its transactional batches and markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TransactionStatus {
    /// -1 for an unknown producer.
    pub(crate) epoch: ProducerEpoch,
    /// -1 before the producer's first marker.
    pub(crate) coordinator_epoch: i32,
    pub(crate) is_open: bool,
    /// Whether a marker of the producer is admitted but not written yet.
    pub(crate) has_queued_marker: bool,
}

impl TransactionStatus {
    pub(crate) fn is_open_in(self, epoch: ProducerEpoch) -> bool {
        self.is_open && self.epoch == epoch
    }

    /// The status once a queued batch or marker of this producer is appended.
    pub(super) fn after_queued(
        self,
        header: &BatchHeader,
        marker: Option<EndTransactionMarker>,
    ) -> Self {
        let epoch = header.producer_epoch;
        let Some(marker) = marker else {
            let is_open = self.is_open || header.attributes.is_transactional();
            return Self { epoch, is_open, ..self };
        };

        let coordinator_epoch = self.coordinator_epoch.max(marker.coordinator_epoch);
        Self { epoch, coordinator_epoch, is_open: false, has_queued_marker: true }
    }
}

/// A transaction that has ended in this partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompletedTransaction {
    /// The producer.
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
    /// The marker's offset.
    pub last_offset: Offset,
    /// Whether it was committed; aborted otherwise.
    pub committed: bool,
}

/// Open transactions, and completed ones whose marker isn't replicated, keyed by first offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    open: BTreeMap<Offset, ProducerId>,
    /// Maps the first offset to the marker's offset.
    unreplicated: BTreeMap<Offset, Offset>,
}

impl Transactions {
    pub(super) fn begin(&mut self, producer_id: ProducerId, first_offset: Offset) {
        self.open.insert(first_offset, producer_id);
    }

    /// Completes a transaction. It stays unstable until its marker is replicated.
    pub(super) fn complete(&mut self, completed: &CompletedTransaction) {
        let producer_id = self.open.remove(&completed.first_offset);
        assert_eq!(
            producer_id,
            Some(completed.producer_id),
            "the completed transaction must be open"
        );
        self.unreplicated.insert(completed.first_offset, completed.last_offset);
    }

    pub(super) fn on_high_watermark_updated(&mut self, high_watermark: Offset) {
        self.unreplicated.retain(|_, last_offset| *last_offset >= high_watermark);
    }

    pub(super) fn open_producers(&self) -> impl Iterator<Item = ProducerId> {
        self.open.values().copied()
    }

    pub(super) fn first_open_offset(&self) -> Option<Offset> {
        self.open.first_key_value().map(|(offset, _)| *offset)
    }

    pub(super) fn first_unstable_offset(&self) -> Option<Offset> {
        let unreplicated = self.unreplicated.first_key_value().map(|(offset, _)| *offset);
        self.first_open_offset().into_iter().chain(unreplicated).min()
    }
}
