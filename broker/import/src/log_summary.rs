//! The offsets, leader epochs and open transactions of one replica, from its batch headers.
//!
//! The CRC covers neither a batch's base offset nor its leader epoch, so their order is checked
//! here.

use std::{collections::BTreeMap, ops::Range};

use protocol::{LeaderEpoch, Offset, ProducerId, Timestamp, records::BatchHeader};
use storage::{EpochEnd, EpochEntry};

/// An index holds offsets and positions within a segment in 31 bits.
const RELATIVE_MAX: i64 = i32::MAX as i64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogSummary {
    pub(crate) segments: Vec<Segment>,
    /// The offsets of the batches of each leader epoch.
    epochs: Vec<(LeaderEpoch, Range<Offset>)>,
    pub(crate) producer_id_max: ProducerId,
    /// The first offset of each producer's open transaction.
    pub(crate) open_transactions: BTreeMap<ProducerId, Offset>,
    /// Whether records are missing within a segment, which only compaction causes.
    pub(crate) is_compacted: bool,
    /// The first offsets that are missing between two segments.
    pub(crate) gap: Option<Range<Offset>>,
    /// The bytes of an incomplete write after the last batch.
    pub(crate) torn_bytes: u64,
    /// A checksum of the batches' CRCs.
    pub(crate) checksum: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) offsets: Range<Offset>,
    /// The bytes of its batches.
    pub(crate) size: u64,
    pub(crate) records: u64,
    /// -1 if no record has a timestamp.
    pub(crate) max_timestamp: Timestamp,
    pub(crate) modified: Timestamp,
}

/// Whether the log cleaner has left a batch as it was written.
pub(crate) fn is_original(header: &BatchHeader) -> bool {
    header.record_count - 1 == header.last_offset_delta && !header.attributes.has_delete_horizon()
}

impl LogSummary {
    pub(crate) fn begin_segment(
        &mut self,
        base_offset: Offset,
        modified: Timestamp,
    ) -> Result<(), &'static str> {
        let end = self.segments.last().map_or(base_offset, |last| last.offsets.end);
        if base_offset < end {
            return Err("the segment overlaps the previous one");
        }
        if base_offset > end {
            self.gap.get_or_insert(end..base_offset);
        }
        let (offsets, max_timestamp) = (base_offset..base_offset, Timestamp::default());
        self.segments.push(Segment { offsets, size: 0, records: 0, max_timestamp, modified });
        Ok(())
    }

    /// Adds a batch of the last segment. `is_marker` is whether it ends a transaction.
    pub(crate) fn add(
        &mut self,
        header: &BatchHeader,
        is_marker: bool,
    ) -> Result<(), &'static str> {
        let segment = self.segments.last_mut().expect("a batch is in a segment");
        if header.base_offset < segment.offsets.end {
            return Err("the batch overlaps the previous one");
        }
        self.is_compacted |= header.base_offset > segment.offsets.end || !is_original(header);
        segment.offsets.end = header.next_offset();
        segment.size += header.size_in_bytes() as u64;
        segment.records += u64::from(header.record_count.unsigned_abs());
        if header.record_count > 0 {
            segment.max_timestamp = segment.max_timestamp.max(header.max_timestamp);
        }
        let relative_offset = header.last_offset().0 - segment.offsets.start.0;
        if relative_offset > RELATIVE_MAX || segment.size > RELATIVE_MAX.unsigned_abs() {
            return Err("the batch is too far from the start of its segment");
        }
        self.add_epoch(header)?;
        self.checksum = self.checksum.wrapping_mul(31).wrapping_add(header.crc);
        self.producer_id_max = self.producer_id_max.max(header.producer_id);
        let attributes = header.attributes;
        if is_marker {
            self.open_transactions.remove(&header.producer_id);
        } else if attributes.is_transactional() && !attributes.is_control() {
            self.open_transactions.entry(header.producer_id).or_insert(header.base_offset);
        }
        Ok(())
    }

    fn add_epoch(&mut self, header: &BatchHeader) -> Result<(), &'static str> {
        let epoch = header.partition_leader_epoch;
        match self.epochs.last_mut() {
            _ if epoch == LeaderEpoch(-1) => {}
            Some((last, offsets)) if *last == epoch => offsets.end = header.next_offset(),
            Some((last, _)) if *last > epoch => return Err("the leader epoch decreases"),
            _ if epoch < LeaderEpoch(0) => return Err("the leader epoch is negative"),
            _ => self.epochs.push((epoch, header.base_offset..header.next_offset())),
        }
        Ok(())
    }

    /// The first segment's base offset; `None` without a segment.
    pub(crate) fn first_offset(&self) -> Option<Offset> {
        self.segments.first().map(|segment| segment.offsets.start)
    }

    /// The log end offset; `None` without a segment.
    pub(crate) fn end_offset(&self) -> Option<Offset> {
        self.segments.last().map(|segment| segment.offsets.end)
    }

    /// The leader epoch of the last batch, and the offset after that batch.
    pub(crate) fn last_epoch(&self) -> Option<EpochEnd> {
        self.epochs
            .last()
            .map(|(epoch, offsets)| EpochEnd { epoch: *epoch, end_offset: offsets.end })
    }

    pub(crate) fn records(&self) -> u64 {
        self.segments.iter().map(|segment| segment.records).sum()
    }

    /// The start offset of each leader epoch. The checkpoint also knows the epochs whose batches
    /// compaction or retention removed, and is used unless a batch contradicts it.
    pub(crate) fn epoch_history(&self, checkpointed: &[EpochEntry]) -> Vec<EpochEntry> {
        let entries = |starts: BTreeMap<LeaderEpoch, Offset>| -> Vec<_> {
            let entry = |(epoch, start_offset)| EpochEntry { epoch, start_offset };
            starts.into_iter().map(entry).collect()
        };
        let of_batches: BTreeMap<_, _> =
            self.epochs.iter().map(|(epoch, offsets)| (*epoch, offsets.start)).collect();
        let mut merged = of_batches.clone();
        let offsets = Offset(0)..=self.end_offset().unwrap_or(Offset(0));
        for entry in checkpointed.iter().filter(|entry| offsets.contains(&entry.start_offset)) {
            let start = merged.entry(entry.epoch).or_insert(entry.start_offset);
            *start = entry.start_offset.min(*start);
        }
        let merged = entries(merged);
        let is_consistent = merged.windows(2).all(|pair| {
            let batches = self.epochs.binary_search_by_key(&pair[0].epoch, |(epoch, _)| *epoch);
            let end = batches.map_or(pair[0].start_offset, |at| self.epochs[at].1.end.plus(-1));
            pair[0].epoch >= LeaderEpoch(0) && end < pair[1].start_offset
        });
        if is_consistent { merged } else { entries(of_batches) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{batch, epochs, summary, transactional};

    #[test]
    fn offsets_and_epochs_must_not_go_back() {
        for (header, reason) in [
            (batch(9..12, 3), "the batch overlaps the previous one"),
            (batch(10..12, 2), "the leader epoch decreases"),
            (
                batch(1 << 31..(1 << 31) + 1, 3),
                "the batch is too far from the start of its segment",
            ),
        ] {
            assert_eq!(summary(0, &[batch(0..10, 3)]).add(&header, false), Err(reason));
        }
        assert!(summary(0, &[batch(0..10, 3)]).begin_segment(Offset(9), Timestamp(0)).is_err());
    }

    #[test]
    fn empty_last_segment_sets_the_end_offset() {
        let mut log = summary(5, &[batch(5..10, 0)]);
        log.begin_segment(Offset(20), Timestamp(0)).unwrap();
        assert_eq!((log.first_offset(), log.end_offset()), (Some(Offset(5)), Some(Offset(20))));
        assert_eq!((log.gap, log.is_compacted), (Some(Offset(10)..Offset(20)), false));
    }

    #[test]
    fn marker_ends_only_its_own_transaction() {
        let mut log = summary(0, &[transactional(0..2, 7), transactional(2..3, 9)]);
        log.add(&transactional(3..4, 7), false).unwrap();
        log.add(&transactional(4..5, 9), true).unwrap();
        assert_eq!(log.open_transactions, [(ProducerId(7), Offset(0))].into());
        assert_eq!(log.producer_id_max, ProducerId(9));
    }

    #[test]
    fn checkpoint_completes_the_epochs_unless_a_batch_contradicts_it() {
        let log = summary(0, &[batch(2..4, 1), batch(8..10, 4)]);
        let complete = epochs(&[(1, 0), (2, 4), (4, 6), (5, 10)]);
        assert_eq!(log.epoch_history(&complete), complete);
        let of_batches = epochs(&[(1, 2), (4, 8)]);
        for checkpointed in [&[][..], &[(1, 0), (2, 3)], &[(7, 9)], &[(7, 11)]] {
            assert_eq!(log.epoch_history(&epochs(checkpointed)), of_batches, "{checkpointed:?}");
        }
    }
}
