//! Finding the batches of a read without reading them, so that a socket can send them from the page
//! cache.
//!
//! A read yields a [`FileRange`] only if the range has exactly the batches that a buffered read would
//! return. In any doubt it falls back on the buffer, which verifies them and reports corruption.

use std::sync::Arc;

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
    segment::BatchEnd,
    segment_file::ReadMode,
    sparse_index::{Floor, IndexView},
};

/// The read size while scanning for the last batch. It covers the default index interval.
const HEADER_READ_BYTES: Limit = limit!(4096 + HEADER_SIZE, 64..=512);

/// The size from which a single batch is sent from its file even after it was read into a buffer.
const LARGE_BATCH_BYTES_MIN: Limit = limit!(2 << 20, 256..=8192);

/// The conditions under which a read may yield a [`FileRange`].
#[derive(Clone, Copy, Debug)]
pub struct ZeroCopy {
    /// The smallest range. Below some size, a copy is cheaper than the extra system calls.
    pub bytes_min: usize,
    /// The batches must end at or below this offset. Truncating a file below a byte that was sent
    /// costs a copy of the file, and only an unclean election truncates committed records.
    pub high_watermark: Offset,
    /// Whether the reader is a follower. A follower verifies the batches, and fetches them again if
    /// they are corrupt. A repeated read is therefore verified here, so that the leader finds the
    /// damage too.
    pub is_for_follower: bool,
}

/// The size limit and the conditions of a read that may yield a [`FileRange`].
#[derive(Clone, Copy, Debug)]
pub struct ZeroCopyTerms {
    /// The size limit of the read.
    pub bytes_max: usize,
    /// The conditions that were passed to [`Log::allow_zero_copy`].
    pub conditions: ZeroCopy,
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

        // Viewing the index copies its tail. Avoid that for a small read at the log end.
        let start = match &view.floor {
            Floor::Known(Some(entry)) => u64::from(entry.position),
            _ => 0,
        };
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
    pub fn zero_copy_terms(&self) -> Option<ZeroCopyTerms> {
        let segment = self.segments[0].as_ref()?;
        let conditions = segment.range_finder.as_ref()?.conditions;
        // Only a probe: any answer shows that the disk knows which pages are cached.
        segment.log.hold_open()?.file().is_cached(&(0..1))?;
        Some(ZeroCopyTerms { bytes_max: self.max_bytes, conditions })
    }

    /// The batches from `first`, which is at `position`, if they can be sent from the file.
    /// The scan that found `first` started at `scanned_from`, and checked no CRC.
    pub(super) fn find_file_range(
        &self,
        segment: &SegmentView,
        read_mode: ReadMode,
        scanned_from: u64,
        position: u64,
        first: &BatchHeader,
        max_bytes: usize,
    ) -> Result<Option<FileRange>, Error> {
        let Some(RangeFinder { conditions, index }) = segment.range_finder.as_deref() else {
            return Ok(None);
        };
        let pages = segment.log.pages();
        let first_end = BatchEnd {
            position: position + first.size_in_bytes() as u64,
            next_offset: first.next_offset(),
        };
        let limit = position.saturating_add(max_bytes as u64).min(segment.size);
        let bytes_min = conditions.bytes_min as u64;

        // The broker skips a read that has only the empty batches that compaction leaves. It needs
        // the bytes in memory to recognise one.
        if first.record_count == 0 || limit - position < bytes_min {
            return Ok(None);
        }

        // The headers that led to the first batch can be trusted only if their pages are verified.
        let Some(held) = segment.log.hold_open() else { return Ok(None) };
        if pages.residency(held.file(), &(scanned_from..first_end.position)) != Residency::Verified
        {
            return Ok(None);
        }

        let Some(end) = self.find_end(segment, index, read_mode, first_end, limit)? else {
            return Ok(None);
        };
        if end.position - position < bytes_min || end.next_offset > conditions.high_watermark {
            return Ok(None);
        }

        // A follower that repeats a fetch may have found the batches corrupt.
        if conditions.is_for_follower {
            let is_repeated = pages.repeats_replication(position);
            if is_repeated {
                return Ok(None);
            }
        }

        let positions = position..end.position;
        if pages.residency(held.file(), &positions) != Residency::Verified {
            return Ok(None);
        }

        // The caller checks for a truncation after this, and a truncation looks for shared bytes
        // after it has announced itself. So one of the two sees the other.
        pages.share(end.position);
        Ok(Some(FileRange {
            log: Arc::clone(&segment.log),
            held,
            positions,
            offsets: first.base_offset..end.next_offset,
            epochs: self.epochs.clone(),
        }))
    }

    /// The batch at `position`, which was just verified in a buffer, if it is large and can be sent from
    /// the file. The buffer would stay in memory for as long as its client takes.
    pub(super) fn range_of_large_batch(
        &self,
        segment: &SegmentView,
        position: u64,
        batch: &BatchHeader,
    ) -> Option<FileRange> {
        let conditions = segment.range_finder.as_ref()?.conditions;
        let size = batch.size_in_bytes();
        if size < LARGE_BATCH_BYTES_MIN.get().max(conditions.bytes_min)
            || batch.record_count == 0
            || batch.next_offset() > conditions.high_watermark
        {
            return None;
        }

        let (pages, held) = (segment.log.pages(), segment.log.hold_open()?);
        let positions = position..position + size as u64;
        if pages.residency(held.file(), &positions) != Residency::Verified {
            return None;
        }

        // As above, the caller checks for a truncation after this.
        pages.share(positions.end);
        Some(FileRange {
            log: Arc::clone(&segment.log),
            held,
            positions,
            offsets: batch.base_offset..batch.next_offset(),
            epochs: self.epochs.clone(),
        })
    }

    /// The end of the last batch within the position `limit` and the slice's offsets. `None` if the
    /// index or a header is wrong or not cached.
    fn find_end(
        &self,
        segment: &SegmentView,
        index: &IndexView<OffsetEntry>,
        read_mode: ReadMode,
        first_end: BatchEnd,
        limit: u64,
    ) -> Result<Option<BatchEnd>, Error> {
        let mut start_limit = limit;
        for _attempt in 0..2 {
            // Start at the last index entry within the limits, or else right after the first batch.
            let is_within_limits = |entry: &OffsetEntry| {
                u64::from(entry.position) < start_limit && entry.offset < self.up_to
            };
            let Some(floor) = index.try_floor(read_mode, is_within_limits)? else {
                return Ok(None);
            };
            let mut unchecked_entry =
                floor.filter(|entry| u64::from(entry.position) > first_end.position);
            let start =
                unchecked_entry.map_or(first_end.position, |entry| u64::from(entry.position));
            let mut last_end = unchecked_entry.is_none().then_some(first_end);

            let mut scan = Scan::new(&segment.log, start, segment.size)
                .with_reads(read_mode, HEADER_READ_BYTES.get());
            while scan.position() < limit {
                let Step::Batch(_, header) = scan.next()? else { return Ok(None) };
                let entry = unchecked_entry.take();
                if entry.is_some_and(|entry| entry.offset != header.last_offset()) {
                    return Ok(None);
                }

                let position = scan.position();
                if position > limit || header.next_offset() > self.up_to {
                    break;
                }
                last_end = Some(BatchEnd { position, next_offset: header.next_offset() });
            }
            if last_end.is_some() {
                return Ok(last_end);
            }

            // The entry's own batch ends past the limit. Its base offset is the previous batch's end
            // offset only if no gap lies between them, so go back one entry.
            start_limit = start;
        }
        Ok(None)
    }
}
