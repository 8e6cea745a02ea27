//! The transactions that hold back the last stable offset.

use std::collections::BTreeMap;

use protocol::{Offset, ProducerId};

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

    pub(super) fn first_open_offset(&self) -> Option<Offset> {
        self.open.first_key_value().map(|(offset, _)| *offset)
    }

    pub(super) fn first_unstable_offset(&self) -> Option<Offset> {
        let unreplicated = self.unreplicated.first_key_value().map(|(offset, _)| *offset);
        self.first_open_offset().into_iter().chain(unreplicated).min()
    }
}
