//! The batches that a leader keeps in memory until they are committed.
//!
//! Each in-sync follower fetches them a moment after their append. Serving it from here saves a read
//! of the log and a CRC pass. `sendfile` cannot do that: a truncation may overwrite uncommitted
//! batches while a socket still refers to their pages.

use std::{collections::VecDeque, ops::Range};

use base::network::{MemoryBudget, MemoryPermit, Part, SizeClass};
use bytes::{Bytes, BytesMut};
use protocol::{Offset, limit, variation::Limit};
use storage::FirstBatch;

use crate::stored_batches::StoredBatches;

/// A batch whose request is more than this many times as large is copied, which frees the request's buffer.
const REQUEST_PER_SHARED_BATCH_MAX: usize = 4;

/// The queue's capacity that is kept after a burst.
const IDLE_CAPACITY_MAX: Limit = limit!(16, 1..=4);

/// Batches of the current leader epoch, by ascending offset. Some may be missing.
#[derive(Debug, Default)]
pub(crate) struct UnreplicatedBatches(VecDeque<Kept>);

#[derive(Debug)]
struct Kept {
    offsets: Range<Offset>,
    bytes: Bytes,
    _memory: MemoryPermit,
}

impl UnreplicatedBatches {
    /// Keeps a batch that was just appended, if the budget allows. It is part of a request's buffer
    /// of `request_bytes`, all of which it would keep alive.
    pub(crate) fn keep(
        &mut self,
        offsets: Range<Offset>,
        batch: BytesMut,
        request_bytes: usize,
        budget: &MemoryBudget,
    ) {
        let is_shared = batch.len() * REQUEST_PER_SHARED_BATCH_MAX >= request_bytes;
        let held_bytes = if is_shared { request_bytes.max(batch.len()) } else { batch.len() };
        if let Some(memory) = budget.try_acquire(SizeClass::of(held_bytes), held_bytes) {
            let bytes = if is_shared { batch.freeze() } else { Bytes::copy_from_slice(&batch) };
            self.0.push_back(Kept { offsets, bytes, _memory: memory });
        }
    }

    /// Drops the batches below the high watermark.
    pub(crate) fn release_committed(&mut self, high_watermark: Offset) {
        let committed = self.0.partition_point(|kept| kept.offsets.end <= high_watermark);
        self.0.drain(..committed);
        if self.0.is_empty() {
            self.0.shrink_to(IDLE_CAPACITY_MAX.get());
        }
    }

    /// Must be called when the leader epoch ends: the log may then be truncated.
    pub(crate) fn clear(&mut self) {
        self.0 = VecDeque::new();
    }

    /// The batches of a read, within the limits of [`storage::Log::locate`]. `None` if one is missing.
    pub(crate) fn read(
        &self,
        offsets: &Range<Offset>,
        bytes_max: usize,
        first: FirstBatch,
    ) -> Option<StoredBatches> {
        let start = self.0.partition_point(|kept| kept.offsets.start < offsets.start);
        let (mut end, mut size, mut next_offset) = (start, 0, offsets.start);
        while next_offset < offsets.end {
            let kept = self.0.get(end).filter(|kept| kept.offsets.start == next_offset)?;
            size += kept.bytes.len();
            let fits = size <= bytes_max || (end == start && first.allows(size));
            if !fits || kept.offsets.end > offsets.end {
                break;
            }
            (end, next_offset) = (end + 1, kept.offsets.end);
        }
        let mut batches = self.0.range(start..end).map(|kept| kept.bytes.clone());
        Some(match batches.len() {
            0 | 1 => StoredBatches::Buffer(batches.next().unwrap_or_default()),
            _ => StoredBatches::Parts { parts: batches.map(Part::Bytes).collect(), next_offset },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIB: usize = 1 << 10;

    /// Batches of two records and 1 KiB at these base offsets.
    fn keeping(base_offsets: &[i64], budget: &MemoryBudget) -> UnreplicatedBatches {
        let mut batches = UnreplicatedBatches::default();
        for base in base_offsets {
            batches.keep(Offset(*base)..Offset(base + 2), BytesMut::zeroed(KIB), KIB, budget);
        }
        batches
    }

    fn kibibytes_read(
        batches: &UnreplicatedBatches,
        offsets: Range<i64>,
        bytes_max: usize,
        first: FirstBatch,
    ) -> Option<usize> {
        let read = batches.read(&(Offset(offsets.start)..Offset(offsets.end)), bytes_max, first);
        read.map(|read| read.size_in_bytes() / KIB)
    }

    #[test]
    fn read_obeys_the_limits_of_a_fetch() {
        let batches = keeping(&[10, 12, 14], &MemoryBudget::new(100 * KIB));
        assert_eq!(kibibytes_read(&batches, 10..16, 9 * KIB, FirstBatch::Limited), Some(3));
        assert_eq!(kibibytes_read(&batches, 12..16, 9 * KIB, FirstBatch::Limited), Some(2));
        assert_eq!(kibibytes_read(&batches, 10..16, 2 * KIB, FirstBatch::Limited), Some(2));
        assert_eq!(kibibytes_read(&batches, 10..14, 9 * KIB, FirstBatch::Limited), Some(2));
        assert_eq!(kibibytes_read(&batches, 10..16, 1, FirstBatch::Whole), Some(1));
        assert_eq!(kibibytes_read(&batches, 10..16, 1, FirstBatch::Limited), Some(0));
    }

    #[test]
    fn read_with_a_missing_batch_is_left_to_the_log() {
        let batches = keeping(&[10, 14], &MemoryBudget::new(100 * KIB));
        for offsets in [8..12, 11..12, 10..16, 14..18] {
            assert_eq!(kibibytes_read(&batches, offsets, 9 * KIB, FirstBatch::Whole), None);
        }
    }

    #[test]
    fn memory_is_limited_and_returned_at_the_commit() {
        let budget = MemoryBudget::new(2 * KIB);
        let mut batches = keeping(&[10, 12, 14], &budget);
        assert_eq!((batches.0.len(), budget.free_bytes()), (2, 0));
        batches.release_committed(Offset(12));
        assert_eq!((batches.0.len(), budget.free_bytes()), (1, KIB));
        batches.clear();
        assert_eq!(budget.free_bytes(), 2 * KIB);
    }

    #[test]
    fn only_a_large_part_of_a_request_shares_its_buffer() {
        for (request_kibibytes, is_shared, held) in [(40, true, 40), (100, false, 16)] {
            let budget = MemoryBudget::new(1000 * KIB);
            let (mut batches, batch) = (UnreplicatedBatches::default(), BytesMut::zeroed(16 * KIB));
            let address = batch.as_ptr();
            batches.keep(Offset(0)..Offset(1), batch, request_kibibytes * KIB, &budget);
            assert_eq!(batches.0[0].bytes.as_ptr() == address, is_shared);
            assert_eq!(budget.free_bytes(), (1000 - held) * KIB);
        }
    }
}
