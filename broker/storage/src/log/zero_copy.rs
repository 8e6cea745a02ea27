//! Finding the batches of a read without reading them, so that a socket can send them from the page
//! cache.
//!
//! A read yields a [`FileRange`] only if that has exactly the batches that a buffer would. In any
//! doubt it falls back on the buffer, which verifies them and reports corruption.

use std::{ops::Range, sync::Arc};

use protocol::{
    Offset, limit,
    records::{BatchHeader, HEADER_SIZE},
    variation::Limit,
};

use super::{
    Log,
    read::{SegmentView, Slice},
};
use crate::{
    Error, FileRange,
    offset_index::OffsetEntry,
    page_tracker::Residency,
    scan::{Scan, Step},
    segment_file::ReadMode,
    sparse_index::{Floor, IndexView},
};

/// The read size while scanning for the last batch. It covers the default index interval.
const HEADER_READ_BYTES: Limit = limit!(4096 + HEADER_SIZE, 64..=512);

/// The conditions under which a read may yield a [`FileRange`].
#[derive(Clone, Copy, Debug)]
pub struct ZeroCopy {
    /// The smallest range. Below some size, a copy is cheaper than the further system calls.
    pub bytes_min: usize,
    /// The batches must end at or below this offset. Truncating a file below a byte that was sent
    /// costs a copy of the file, and only an unclean election truncates committed records.
    pub high_watermark: Offset,
    /// Whether a follower reads. It verifies the batches, and fetches them again if they are
    /// corrupt. A repeated read is therefore verified here, so that the leader finds the damage too.
    pub is_for_follower: bool,
}

/// The data that a read needs to find its end in a segment.
#[derive(Clone, Debug)]
pub(super) struct RangeFinder {
    conditions: ZeroCopy,
    index: IndexView<OffsetEntry>,
}

impl Log {
    /// Lets [`Slice::fetch`] yield a [`FileRange`]. The log must not have changed since
    /// [`Log::locate`] returned the slice. Does no I/O.
    pub fn allow_zero_copy(&self, slice: &mut Slice, conditions: ZeroCopy) {
        if slice.from >= conditions.high_watermark {
            return;
        }
        // The second segment is read only at the end of a compacted one.
        let Some(view) = &mut slice.segments[0] else { return };
        let start = match &view.floor {
            Floor::Known(Some(entry)) => u64::from(entry.position),
            _ => 0,
        };
        // This spares a small read at the log end the copy of the index's tail.
        if view.size.saturating_sub(start) >= conditions.bytes_min as u64 {
            let index = self.segments[&view.base_offset].offset_index.view();
            view.range_finder = Some(Box::new(RangeFinder { conditions, index }));
        }
    }
}

impl Slice {
    /// The size limit and the conditions of a read that could have yielded a [`FileRange`], had its
    /// batches been verified. `None` also if the disk cannot tell which pages are cached.
    #[must_use]
    pub fn zero_copy_terms(&self) -> Option<(usize, ZeroCopy)> {
        let segment = self.segments[0].as_ref()?;
        let conditions = segment.range_finder.as_ref()?.conditions;
        segment.log.hold_open()?.file().is_cached(&(0..1))?;
        Some((self.max_bytes, conditions))
    }

    /// The batches from `first`, which is at `position`, if they can be sent from the file.
    /// `scanned_from` is the position from which a scan of unchecked headers has led there.
    pub(super) fn find_file_range(
        &self,
        segment: &SegmentView,
        read_mode: ReadMode,
        scanned_from: u64,
        (position, first): (u64, &BatchHeader),
        max_bytes: usize,
    ) -> Result<Option<FileRange>, Error> {
        let Some(RangeFinder { conditions, index }) = segment.range_finder.as_deref() else {
            return Ok(None);
        };
        let pages = segment.log.pages();
        let first_end = position + first.size_in_bytes() as u64;
        let limit = position.saturating_add(max_bytes as u64).min(segment.size);
        let bytes_min = conditions.bytes_min as u64;
        // The broker looks into a read that may have only empty batches.
        if first.record_count == 0 || limit - position < bytes_min {
            return Ok(None);
        }
        let Some(held) = segment.log.hold_open() else { return Ok(None) };
        if pages.residency(held.file(), &(scanned_from..first_end)) != Residency::Verified {
            return Ok(None);
        }
        let first_batch = (position..first_end, first.next_offset());
        let Some((end, next_offset)) =
            self.find_end(segment, index, read_mode, first_batch, limit)?
        else {
            return Ok(None);
        };
        let positions = position..end;
        if end - position < bytes_min
            || next_offset > conditions.high_watermark
            || (conditions.is_for_follower && pages.repeats_replication(position))
        {
            return Ok(None);
        }
        if pages.residency(held.file(), &positions) != Residency::Verified {
            return Ok(None);
        }
        // The caller checks for a truncation after this, and a truncation looks for shared bytes
        // after it has announced itself. So one of the two sees the other.
        pages.share(end);
        Ok(Some(FileRange {
            log: Arc::clone(&segment.log),
            held,
            positions,
            offsets: first.base_offset..next_offset,
            epochs: self.epochs.clone(),
        }))
    }

    /// The end position and end offset of the last batch within the position `limit` and the slice's
    /// offsets, given those of the first. `None` if the index or a header is wrong or not cached.
    fn find_end(
        &self,
        segment: &SegmentView,
        index: &IndexView<OffsetEntry>,
        read_mode: ReadMode,
        (first, first_next_offset): (Range<u64>, Offset),
        limit: u64,
    ) -> Result<Option<(u64, Offset)>, Error> {
        // The entry's batch may itself end past the limit. Its base offset then tells the end offset
        // only if no gap precedes it, so go back one entry.
        let mut start_limit = limit;
        for _attempt in 0..2 {
            let is_before =
                |at: &OffsetEntry| u64::from(at.position) < start_limit && at.offset < self.up_to;
            let Some(entry) = index.try_floor(read_mode, is_before)? else { return Ok(None) };
            let mut expected = entry.filter(|entry| u64::from(entry.position) > first.end);
            let start = expected.map_or(first.end, |entry| u64::from(entry.position));
            let mut last = expected.is_none().then_some((first.end, first_next_offset));
            let mut scan = Scan::new(&segment.log, start, segment.size)
                .with_reads(read_mode, HEADER_READ_BYTES.get());
            while scan.position() < limit {
                let Step::Batch(_, header) = scan.next()? else { return Ok(None) };
                if expected.take().is_some_and(|entry| entry.offset != header.last_offset()) {
                    return Ok(None);
                }
                if scan.position() > limit || header.next_offset() > self.up_to {
                    break;
                }
                last = Some((scan.position(), header.next_offset()));
            }
            if last.is_some() {
                return Ok(last);
            }
            start_limit = start;
        }
        Ok(None)
    }
}
