//! The producer state of batches that a mirror has copied from another cluster.
//!
//! That cluster's producer ids collide with this one's. A local producer must not be fenced by a
//! copied epoch, or have its batch taken for a duplicate. So a copied batch leaves no state except
//! its open transaction, and any marker removes that. Once the mirror has stopped and aborted those
//! transactions, no trace is left, on any replica and in any replay. A batch is a copy exactly if
//! its leader epoch is below the topic's first local one.

use std::ops::Range;

use protocol::{
    LeaderEpoch, Offset, ProducerId, ProducerStateEntry, bug,
    records::{BatchHeader, EndTransactionMarker},
    sometimes,
};

use super::{ActiveProducer, CompletedTransaction, Producer, ProducerStates};

impl ProducerStates {
    /// Sets the lowest leader epoch that is this cluster's own; -1 unless the topic is or was a
    /// mirror.
    pub fn set_first_local_epoch(&mut self, epoch: LeaderEpoch) {
        self.first_local_epoch = epoch;
    }

    /// Whether a mirror has copied the batch.
    #[must_use]
    pub fn is_mirrored(&self, header: &BatchHeader) -> bool {
        (LeaderEpoch(0)..self.first_local_epoch).contains(&header.partition_leader_epoch)
    }

    /// The copied transactions that have no marker, the oldest first.
    pub fn mirrored_transactions(&self) -> impl Iterator<Item = ActiveProducer> {
        self.transactions
            .open_producers()
            .map(|id| (id, self.producer_in_transaction(id)))
            .filter(|(_, producer)| producer.is_mirrored())
            .map(|(id, producer)| producer.describe(id))
    }

    /// The offsets up to the end of a gap batch that are unstable until they are deleted. The
    /// source has deleted them, perhaps with the abort marker of a transaction that was open before
    /// the gap.
    #[must_use]
    pub fn unstable_until_deleted(&self) -> Option<&Range<Offset>> {
        self.before_gap.as_ref()
    }

    /// The offset that a follower's fetch acknowledges. A follower that ends within a gap batch has
    /// an earlier leader's records there, and will truncate them.
    #[must_use]
    pub fn acknowledged_offset(&self, fetch_offset: Offset, high_watermark: Offset) -> Offset {
        match &self.before_gap {
            Some(unstable) if unstable.contains(&fetch_offset) => {
                fetch_offset.min(unstable.start.max(high_watermark))
            }
            _ => fetch_offset,
        }
    }

    /// Forgets a gap that lies below the log start offset.
    pub(crate) fn on_log_start_moved(&mut self, log_start_offset: Offset) {
        if self.before_gap.as_ref().is_some_and(|offsets| offsets.end <= log_start_offset) {
            self.before_gap = None;
        }
    }

    /// The snapshot entry that keeps the end of a gap. It has no producer id.
    pub(super) fn gap_entry(&self) -> Option<ProducerStateEntry> {
        let last_offset = self.before_gap.as_ref()?.end.plus(-1);
        let entry = Producer::default().into_entries(ProducerId::default()).next()?;
        Some(ProducerStateEntry { last_offset, ..entry })
    }

    /// The snapshot keeps only the gap's end, so all offsets before that count as unstable.
    pub(super) fn restore_gap(&mut self, entry: &ProducerStateEntry) {
        self.before_gap = Some(Offset(0)..Offset(entry.last_offset.0.saturating_add(1)));
    }

    /// Drops the copied transactions that are still open. The leader has none, or it would not have
    /// accepted a producer's batch. This replica may have copied their batches from a range that a
    /// later leader had to skip.
    pub(super) fn before_local_batch(&mut self) {
        let oldest = self.transactions.open_producers().next();
        let has_copied_transaction =
            oldest.is_some_and(|id| self.producer_in_transaction(id).is_mirrored());
        if has_copied_transaction && !bug!(FailoverKeepsTransactionsOpen) {
            self.drop_transactions();
        }
    }

    fn drop_transactions(&mut self) {
        self.producers = Default::default();
        self.transactions = Default::default();
    }

    /// Like [`ProducerStates::replay`], for a copied batch.
    pub(super) fn replay_mirrored(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTransactionMarker>,
    ) -> Option<CompletedTransaction> {
        let id = header.producer_id;
        if header.is_gap() {
            self.replay_gap(header);
        } else if header.attributes.is_control() {
            // A marker without an open transaction must not create state for its producer.
            if let Some(marker) = marker
                && self.contains(id)
            {
                return self.replay_marker(header, marker);
            }
        } else if header.attributes.is_transactional() && header.has_producer_id() {
            let open_from =
                self.producers.get(id).and_then(|producer| producer.transaction_first_offset);
            if open_from.is_none() {
                self.transactions.begin(id, header.base_offset);
            }

            let first_offset = open_from.unwrap_or(header.base_offset);
            *self.producers.get_or_insert(id) = Producer::mirrored(header, first_offset);
        } else if header.has_producer_id() && bug!(MirrorKeepsProducerState) {
            self.producers.get_or_insert(id).replay_batch(header);
        }
        None
    }

    fn replay_gap(&mut self, header: &BatchHeader) {
        // The unstable range starts at the first record whose outcome may be hidden by a gap.
        let earlier = self.before_gap.as_ref().map(|offsets| offsets.start);
        let unstable = earlier.into_iter().chain(self.first_unstable_offset()).min();
        self.before_gap = Some(unstable.unwrap_or(header.base_offset)..header.next_offset());

        // The markers of the open transactions may have been skipped, and would then never arrive.
        sometimes!("a mirror skips offsets during a transaction", !self.producers.is_empty());
        if !bug!(SkippedRangeKeepsTransactions) {
            self.drop_transactions();
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        ProducerEpoch, ProducerId, Sequence, Timestamp,
        records::{BatchBuilder, BatchOptions, gap_batches},
    };

    use super::*;
    use crate::SequenceCheck;

    const LOCAL: i32 = 100;
    const ABORT: Option<EndTransactionMarker> =
        Some(EndTransactionMarker { committed: false, coordinator_epoch: 7 });

    fn batch(offset: i64, leader_epoch: i32, options: BatchOptions) -> BatchHeader {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(1), None, None, &[]);
        let bytes = builder.finish(&BatchOptions {
            base_offset: Offset(offset),
            partition_leader_epoch: LeaderEpoch(leader_epoch),
            producer_id: ProducerId(1),
            producer_epoch: ProducerEpoch(5),
            base_sequence: Sequence(0),
            ..options
        });
        BatchHeader::parse(&bytes).unwrap()
    }

    fn in_transaction(offset: i64, leader_epoch: i32, control: bool) -> BatchHeader {
        let options = BatchOptions { transactional: true, control, ..BatchOptions::default() };
        batch(offset, leader_epoch, options)
    }

    fn mirror() -> ProducerStates {
        let mut states = ProducerStates::new();
        states.set_first_local_epoch(LeaderEpoch(LOCAL));
        states
    }

    #[test]
    fn only_a_local_batch_makes_a_retry_a_duplicate() {
        let (mut states, copied) = (mirror(), batch(0, LOCAL - 1, BatchOptions::default()));
        states.replay(&copied, None);
        assert_eq!(states.check(&copied), Ok(SequenceCheck::Next));
        states.replay(&batch(1, LOCAL, BatchOptions::default()), None);
        assert!(matches!(states.check(&copied), Ok(SequenceCheck::Duplicate(_))));
    }

    #[test]
    fn copied_or_local_marker_ends_a_copied_transaction_without_a_trace() {
        for marker_epoch in [3, LOCAL] {
            let mut states = mirror();
            states.replay(&in_transaction(4, 3, false), None);
            states.replay(&in_transaction(5, 3, false), None);
            let mut states = ProducerStates::from_snapshot(states.entries());
            states.set_first_local_epoch(LeaderEpoch(LOCAL));
            assert_eq!(states.first_unstable_offset(), Some(Offset(4)));
            assert_eq!(states.mirrored_transactions().count(), 1);
            assert_eq!(states.active_producers().chain(states.open_transactions()).count(), 0);

            let completed = states.replay(&in_transaction(6, marker_epoch, true), ABORT).unwrap();
            assert_eq!((completed.first_offset, completed.committed), (Offset(4), false));
            assert_eq!(states.replay(&in_transaction(7, 3, true), ABORT), None);
            assert!(states.is_empty());
        }
    }

    #[test]
    fn fetch_within_a_gap_acknowledges_none_of_it() {
        let mut states = mirror();
        let gap = gap_batches(Offset(5)..Offset(9), LeaderEpoch(3));
        states.replay(&BatchHeader::parse(&gap).unwrap(), None);
        let acknowledged = |states: &ProducerStates| {
            [2, 5, 7, 9].map(|offset| states.acknowledged_offset(Offset(offset), Offset(3)).0)
        };
        assert_eq!(acknowledged(&states), [2, 5, 5, 9]);
        assert_eq!(acknowledged(&ProducerStates::from_snapshot(states.entries())), [2, 3, 3, 9]);
    }

    #[test]
    fn gap_drops_open_transactions_and_hides_them_until_they_are_deleted() {
        let mut states = mirror();
        states.replay(&in_transaction(4, 3, false), None);
        let gap = gap_batches(Offset(5)..Offset(9), LeaderEpoch(3));
        states.replay(&BatchHeader::parse(&gap).unwrap(), None);
        assert!(states.is_empty() && states.first_unstable_offset().is_none());
        states.on_log_start_moved(Offset(8));
        assert_eq!(states.unstable_until_deleted(), Some(&(Offset(4)..Offset(9))));
        let restored = ProducerStates::from_snapshot(states.entries());
        assert_eq!(restored.unstable_until_deleted(), Some(&(Offset(0)..Offset(9))));
        states.on_log_start_moved(Offset(9));
        assert_eq!(states.unstable_until_deleted(), None);
    }
}
