//! Ending the transactions whose markers may be in a hole that no replica can fill. Without its
//! marker, a transaction would take the outcome of its producer's next one.

use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, bug,
    records::{
        BatchHeader, BatchOptions, ControlRecord, EndTransactionMarker, set_base_offset,
        set_partition_leader_epoch, validate,
    },
};

use crate::{producer_snapshot::SnapshotFile, replay::is_marker};

/// The transactions that are open after the batches so far.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions {
    producers: BTreeMap<ProducerId, ProducerEpoch>,
    /// The largest timestamp so far, which new markers get.
    latest: Timestamp,
}

impl OpenTransactions {
    pub(super) fn of_snapshot(snapshot: Option<SnapshotFile>) -> Self {
        let open = snapshot.into_iter().flat_map(|snapshot| snapshot.open_entries);
        Self {
            producers: open.map(|entry| (entry.producer_id, entry.producer_epoch)).collect(),
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, header: &BatchHeader) {
        self.latest = self.latest.max(header.max_timestamp);
        if is_marker(header) {
            self.producers.remove(&header.producer_id);
        } else if header.attributes.is_transactional() {
            self.producers.insert(header.producer_id, header.producer_epoch);
        }
    }

    pub(super) fn producers(&self) -> impl Iterator<Item = ProducerId> {
        self.producers.keys().copied()
    }

    /// One abort marker for each open transaction, from the start of `offsets` on. Like an
    /// operator's abort, they have no coordinator epoch. `None` if the offsets are too few.
    pub(super) fn abort_markers(
        &self,
        offsets: &Range<Offset>,
        epoch_at: impl Fn(Offset) -> LeaderEpoch,
    ) -> Option<Vec<Bytes>> {
        let abort = ControlRecord::EndTransaction(EndTransactionMarker {
            committed: false,
            coordinator_epoch: -1,
        });

        let mut markers = Vec::new();
        for ((&producer_id, &producer_epoch), index) in self.producers.iter().zip(0..) {
            let base_offset = offsets.start.plus(index);
            if !offsets.contains(&base_offset) {
                return None;
            }

            let options = BatchOptions {
                base_offset,
                partition_leader_epoch: epoch_at(base_offset),
                producer_id,
                producer_epoch,
                transactional: true,
                ..BatchOptions::default()
            };
            markers.push(abort.to_batch(self.latest, options));
        }
        Some(markers)
    }
}

/// Restores the transaction marker at `offset` from bytes in which one bit has flipped. `None`
/// unless the CRC confirms the result.
///
/// `epochs` are the cached leader epochs at the marker and after it. Recovery assigns no epoch in a
/// hole, so the first may be too low. It therefore replaces the marker's own epoch only if that is
/// the damaged field, or is outside `epochs`.
pub(super) fn corrected_marker(
    damaged: &[u8],
    offset: Offset,
    epochs: &RangeInclusive<LeaderEpoch>,
) -> Option<Bytes> {
    for bit in 0..8 * damaged.len() {
        let mut batch = damaged.to_vec();
        batch[bit / 8] ^= 1 << (bit % 8);
        set_base_offset(&mut batch, offset);
        let Some(header) = validate(&batch).ok().filter(is_marker) else { continue };

        // The CRC covers neither the base offset nor the leader epoch. If the bytes are valid as
        // they were, with the right base offset, only the epoch is left.
        let is_epoch_damaged = batch == damaged;
        if is_epoch_damaged
            || !epochs.contains(&header.partition_leader_epoch)
            || bug!(CorrectedMarkerGetsPreviousEpoch)
        {
            set_partition_leader_epoch(&mut batch, *epochs.start());
        }
        return Some(batch.into());
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bits of a batch's leader epoch.
    const EPOCH_BITS: Range<usize> = 96..128;

    fn marker() -> Vec<u8> {
        let abort = ControlRecord::EndTransaction(EndTransactionMarker {
            committed: false,
            coordinator_epoch: 0,
        });
        let options = BatchOptions {
            base_offset: Offset(197),
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(1),
            transactional: true,
            ..BatchOptions::default()
        };
        let mut batch = abort.to_batch(Timestamp(1), options).to_vec();
        set_partition_leader_epoch(&mut batch, LeaderEpoch(2));
        batch
    }

    fn corrected(bit: usize, first: i32, last: i32) -> Vec<u8> {
        let mut damaged = marker();
        damaged[bit / 8] ^= 1 << (bit % 8);
        let epochs = LeaderEpoch(first)..=LeaderEpoch(last);
        corrected_marker(&damaged, Offset(197), &epochs).unwrap().to_vec()
    }

    #[test]
    fn marker_keeps_its_leader_epoch_if_the_cache_lacks_it() {
        for bit in (0..8 * marker().len()).filter(|bit| !EPOCH_BITS.contains(bit)) {
            assert_eq!(corrected(bit, 0, 3), marker(), "bit {bit}");
        }
    }

    #[test]
    fn damaged_leader_epoch_is_taken_from_the_cache() {
        for bit in EPOCH_BITS {
            assert_eq!(corrected(bit, 2, 3), marker(), "bit {bit}");
        }
    }
}
