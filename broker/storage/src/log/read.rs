//! Reading batches by offset.
//!
//! [`Log::locate`] runs under the partition lock, does no I/O, and returns a [`Slice`]. Outside the
//! lock, the slice looks up the offset index, scans from that entry to the requested batch, and
//! reads from there.
//!
//! Every read into a buffer verifies each batch's CRC, and the fields outside the CRC: the base
//! offset against the adjacent batches, and the leader epoch against the leader epoch cache. This
//! includes follower fetches, although followers validate too: a leader must detect a bad disk while
//! an in-sync replica can still take over. Batches that are verified and have stayed in the page
//! cache may skip the buffer: see `zero_copy`.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, bug, limit,
    records::{BatchHeader, HEADER_SIZE, validate},
    variation::Limit,
};

use super::{Log, TruncationWatch, zero_copy::RangeFinder};
use crate::{
    Error, FileRange,
    leader_epoch_cache::LeaderEpochCache,
    offset_index::OffsetEntry,
    scan::{Scan, Step},
    segment::{Segment, corrupt},
    segment_file::{ReadMode, SegmentFile},
    sparse_index::Floor,
    walk::{EndGap, MISSING},
};

/// The read size while scanning from an index entry to the requested batch. It often covers a whole
/// fetch near the log end, and bounds the bytes wasted on a large batch that is skipped.
const SEEK_READ_BYTES: Limit = limit!(16 * 1024, 64..=1024);

/// How a read treats a first batch that is larger than `max_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstBatch {
    /// Return it anyway, so that the consumer makes progress (KIP-74).
    Whole,
    /// Return nothing.
    Limited,
    /// Return it if it has at most this many bytes, or stays in its file. Otherwise return its size, so
    /// that the caller can reserve the memory first.
    UpTo(usize),
}

impl FirstBatch {
    /// Whether a first batch of this size is read into memory, although it exceeds `max_bytes`.
    #[must_use]
    pub fn allows(self, batch_bytes: usize) -> bool {
        match self {
            Self::Whole => true,
            Self::Limited => false,
            Self::UpTo(bytes_max) => batch_bytes <= bytes_max,
        }
    }
}

/// The batches of a read.
#[derive(Debug)]
pub enum Fetched {
    /// The batches, in memory. There may be none.
    Bytes(Bytes),
    /// The batches, still in their file.
    File(FileRange),
    /// No batches, because the first has this size, which exceeds [`FirstBatch::UpTo`].
    TooLarge(usize),
}

/// A range of batches, located under the partition lock and read outside it.
#[derive(Clone, Debug)]
pub struct Slice {
    pub(super) from: Offset,
    pub(super) up_to: Offset,
    pub(super) max_bytes: usize,
    first_batch: FirstBatch,
    /// The segment that contains the offset, and the next non-empty one. In a compacted log, the
    /// first may have no batch at or after the offset.
    pub(super) segments: [Option<SegmentView>; 2],
    pub(super) epochs: LeaderEpochCache,
    truncation_watch: TruncationWatch,
}

/// A slice's view of one segment.
#[derive(Clone, Debug)]
pub(super) struct SegmentView {
    pub(super) base_offset: Offset,
    /// The segment's end offset, or the start of its next hole.
    end_offset: Offset,
    pub(super) log: Arc<SegmentFile>,
    /// The position that corresponds to `end_offset`.
    pub(super) size: u64,
    /// The offset index entry at or before the requested offset, or the means to look it up.
    pub(super) floor: Floor<OffsetEntry>,
    /// The batch after the last hole before the offset. No scan starts earlier.
    resume: Option<OffsetEntry>,
    /// Whether an offset gap after the last batch is legitimate, and not a sign of lost batches.
    accepts_end_gap: bool,
    /// A copy of the segment, until its indexes are compared with their CRC.
    uncompared: Option<Box<Segment>>,
    /// Set if the read may yield a [`FileRange`].
    pub(super) range_finder: Option<Box<RangeFinder>>,
}

/// The outcome of reading one segment.
enum ReadOutcome {
    Batches(Bytes),
    File(FileRange),
    TooLarge(usize),
    /// All batches of the segment precede the requested offset.
    Exhausted,
    /// The data is not in the page cache.
    WouldBlock,
}

impl Log {
    /// Locates the batches from the one that contains `from`, limited by the exclusive offset
    /// `up_to` and by `max_bytes`. Does no I/O.
    ///
    /// A slice ends before the next hole. `from` may equal the log end offset, which gives an empty
    /// slice.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`]; [`Error::Corrupt`] if `from` is within a hole.
    pub fn locate(
        &self,
        from: Offset,
        max_bytes: usize,
        up_to: Offset,
        first_batch: FirstBatch,
    ) -> Result<Slice, Error> {
        let log_start_offset = self.log_start_offset;
        let log_end_offset = self.log_end_offset;
        if !(log_start_offset..=log_end_offset).contains(&from) {
            return Err(Error::OffsetOutOfRange { offset: from, log_start_offset, log_end_offset });
        }

        // No read crosses a hole: the reader would take the lost records for a compaction gap.
        let next_hole =
            self.damage.holes.iter().find(|hole| hole.offsets.end > from && from < up_to);
        if let Some(hole) = next_hole
            && hole.offsets.start <= from
        {
            return Err(self.error_for(hole));
        }
        let up_to = next_hole.map_or(up_to, |hole| up_to.min(hole.offsets.start));

        let floor = self.segments.range(..=from).next_back();
        let first_base_offset = floor.map_or(from, |(base_offset, _)| *base_offset);
        let mut views = self
            .segments
            .range(first_base_offset..)
            .filter(|(_, segment)| segment.size > 0)
            .map(|(_, segment)| self.segment_view(segment, from));

        // During a truncation, the files may not match this log's segments.
        let has_batches = from < up_to && !self.is_truncating();
        let segments = if has_batches { [views.next(), views.next()] } else { [None, None] };

        Ok(Slice {
            from,
            up_to,
            max_bytes,
            first_batch,
            segments,
            epochs: self.epochs.clone(),
            truncation_watch: self.watch_truncations(),
        })
    }

    /// The part of a segment that a read at `from` may use: the batches between the adjacent holes.
    fn segment_view(&self, segment: &Segment, from: Offset) -> SegmentView {
        let holes =
            || self.damage.holes.iter().filter(|hole| hole.segment == Some(segment.base_offset));
        let next_hole = holes().find(|hole| hole.offsets.end > from);
        let previous_hole = holes().rfind(|hole| hole.offsets.end <= from);
        let is_uncompared = segment
            .are_indexes_compared
            .as_ref()
            .is_some_and(|compared| !compared.load(Ordering::Relaxed));

        SegmentView {
            base_offset: segment.base_offset,
            end_offset: next_hole.map_or_else(
                || self.segment_end_offset(segment.base_offset),
                |hole| hole.offsets.start,
            ),
            log: Arc::clone(&segment.log),
            size: next_hole.map_or(segment.size, |hole| hole.position),
            floor: segment.floor(from),
            resume: previous_hole.and_then(|hole| hole.resume),
            accepts_end_gap: self.end_gap_of(segment) == EndGap::Accepted,
            uncompared: is_uncompared.then(|| Box::new(segment.clone())),
            range_finder: None,
        }
    }
}

/// The outcome of a scan for the first batch of a read.
enum Seek {
    /// The index entry at which the scan started does not match the batch at its position.
    WrongIndexEntry,
    /// The data is not in the page cache.
    WouldBlock,
    /// `next` is the batch at `position`, or `None` at the segment's end. `previous` is the last
    /// skipped batch.
    Reached { position: u64, previous: Option<SkippedBatch>, next: Option<BatchHeader> },
}

/// A batch that ends before the requested offset. Only its header was read, so its CRC is unchecked.
struct SkippedBatch {
    position: u64,
    header: BatchHeader,
}

/// A failed check of the batches in a buffer.
struct Corruption {
    /// The position within the buffer.
    at: usize,
    reason: String,
}

/// The offsets between two neighbouring batches, or between a batch and the segment's bounds.
fn offsets_between(
    segment: &SegmentView,
    previous: Option<&SkippedBatch>,
    next: Option<&BatchHeader>,
) -> Range<Offset> {
    let start = previous.map_or(segment.base_offset, |batch| batch.header.next_offset());
    let end = next.map_or(segment.end_offset, |header| header.base_offset);
    start..end
}

impl Slice {
    /// Reads the batches, blocking on the disk if necessary. The result may be empty.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`] (`NotFound` if retention has deleted the segment
    /// meanwhile), [`Error::LogDirOffline`].
    pub fn fetch(&self) -> Result<Fetched, Error> {
        let found = self.fetch_with(ReadMode::Blocking)?;
        Ok(found.expect("a blocking read always completes"))
    }

    /// Reads the batches from the page cache. `None` if the read would block, or is too large for an
    /// async worker.
    ///
    /// # Errors
    /// As [`Slice::fetch`].
    pub fn fetch_cached(&self) -> Result<Option<Fetched>, Error> {
        self.fetch_with(ReadMode::CacheOnly)
    }

    /// Like [`Slice::fetch`], into memory.
    ///
    /// # Errors
    /// As [`Slice::fetch`].
    pub fn read(&self) -> Result<Bytes, Error> {
        match self.fetch()? {
            Fetched::Bytes(bytes) => Ok(bytes),
            Fetched::File(range) => range.read(),
            Fetched::TooLarge(_) => Ok(Bytes::new()),
        }
    }

    /// Like [`Slice::fetch_cached`], into memory.
    ///
    /// # Errors
    /// As [`Slice::fetch`].
    pub fn read_cached(&self) -> Result<Option<Bytes>, Error> {
        Ok(match self.fetch_cached()? {
            Some(Fetched::Bytes(bytes)) => Some(bytes),
            Some(Fetched::TooLarge(_)) => Some(Bytes::new()),
            Some(Fetched::File(_)) | None => None,
        })
    }

    /// Compares the indexes of a segment from an earlier process with their CRC, at the first read of
    /// that segment. A wrong entry only slows the read down, but calls for a rebuild. Blocks.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`], [`Error::LogDirOffline`].
    pub fn compare_indexes(&self) -> Result<(), Error> {
        let Some(segment) = self.segments[0].as_ref().and_then(|view| view.uncompared.as_ref())
        else {
            return Ok(());
        };
        let Some(compared) = &segment.are_indexes_compared else { return Ok(()) };

        // Several slices may have a copy of the segment. Only the first reads the files.
        let was_compared = compared.swap(true, Ordering::Relaxed);
        if !was_compared && Some(segment.read_indexes_crc()?) != segment.indexes_crc {
            return Err(corrupt(segment.offset_index.file(), 0, &"the indexes fail their CRC"));
        }
        Ok(())
    }

    /// The same slice, with another treatment of its first batch.
    #[must_use]
    pub fn with_first_batch(self, first_batch: FirstBatch) -> Self {
        Self { first_batch, ..self }
    }

    /// The offset range that contains the batches, except that the first batch may start earlier.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        let last = self.segments.iter().flatten().next_back();
        self.from..last.map_or(self.from, |segment| segment.end_offset.min(self.up_to))
    }

    /// Whether the log was truncated after the slice was located. An outdated slice reads as empty.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.truncation_watch.was_truncated()
    }

    /// Reads from the first segment that has a batch at or after `from`. `None` if that would block.
    fn fetch_with(&self, read_mode: ReadMode) -> Result<Option<Fetched>, Error> {
        let mut result = Ok(ReadOutcome::Exhausted);
        for segment in self.segments.iter().flatten() {
            result = self.fetch_segment(segment, read_mode);
            if !matches!(result, Ok(ReadOutcome::Exhausted)) {
                break;
            }
        }

        // A concurrent truncation may have replaced these bytes, so return nothing. A reader above
        // the high watermark discovers the leader change with its next request.
        if self.is_outdated() {
            return Ok(Some(Fetched::Bytes(Bytes::new())));
        }

        Ok(match result? {
            ReadOutcome::Batches(bytes) => Some(Fetched::Bytes(bytes)),
            ReadOutcome::File(range) => Some(Fetched::File(range)),
            ReadOutcome::TooLarge(bytes) => Some(Fetched::TooLarge(bytes)),
            ReadOutcome::Exhausted => Some(Fetched::Bytes(Bytes::new())),
            ReadOutcome::WouldBlock => None,
        })
    }

    /// Reads from one segment, starting at the nearest offset index entry.
    fn fetch_segment(
        &self,
        segment: &SegmentView,
        read_mode: ReadMode,
    ) -> Result<ReadOutcome, Error> {
        let position_of =
            |entry: Option<OffsetEntry>| entry.map_or(0, |entry| u64::from(entry.position));
        let scan_from = |entry: Option<OffsetEntry>| {
            Scan::new(&segment.log, position_of(entry), segment.size)
                .with_reads(read_mode, SEEK_READ_BYTES.get())
        };

        let Some(mut floor) =
            segment.floor.resolve(read_mode, |entry| entry.offset <= self.from)?
        else {
            return Ok(ReadOutcome::WouldBlock);
        };
        // A scan from an entry before a hole would run into the damaged bytes.
        if position_of(floor) < position_of(segment.resume) {
            floor = segment.resume;
        }
        if let Some(found) = self.seek_and_read(segment, scan_from(floor), floor)? {
            return Ok(found);
        }

        // The index entry is wrong. Until the index is rebuilt, scan from the start of the segment,
        // or from the end of the previous hole.
        let found = self.seek_and_read(segment, scan_from(segment.resume), None)?;
        Ok(found.expect("a scan from the segment start uses no index entry"))
    }

    /// Scans to the first batch that ends at or after `from`, and reads from there. `None` if the
    /// index entry at which the scan started is wrong.
    fn seek_and_read(
        &self,
        segment: &SegmentView,
        mut scan: Scan,
        floor: Option<OffsetEntry>,
    ) -> Result<Option<ReadOutcome>, Error> {
        let scanned_from = scan.position();
        let (position, previous, next) = match self.seek(segment, &mut scan, floor)? {
            Seek::WrongIndexEntry => return Ok(None),
            Seek::WouldBlock => return Ok(Some(ReadOutcome::WouldBlock)),
            Seek::Reached { position, previous, next } => (position, previous, next),
        };

        // If `from` is in a gap, either compaction left that gap, or the previous batch's last offset
        // is corrupt. That batch's CRC tells the two apart.
        let gap = offsets_between(segment, previous.as_ref(), next.as_ref());
        let is_in_gap = !gap.is_empty() && (next.is_none() || gap.end > self.from);
        if is_in_gap && let Some(SkippedBatch { position, header }) = previous {
            let Some(validated) = scan.validate_in_pieces(position, &header)? else {
                return Ok(Some(ReadOutcome::WouldBlock));
            };
            validated.map_err(|error| corrupt(&segment.log, position, &error))?;
        }

        match next {
            Some(header) => {
                self.read_batches(segment, scan, scanned_from, position, &header).map(Some)
            }
            None if gap.is_empty() || segment.accepts_end_gap => Ok(Some(ReadOutcome::Exhausted)),
            None => Err(corrupt(&segment.log, position, &MISSING)),
        }
    }

    /// Skips the batches that end before `from`. `floor` is the index entry at which the scan starts.
    fn seek(
        &self,
        segment: &SegmentView,
        scan: &mut Scan,
        mut floor: Option<OffsetEntry>,
    ) -> Result<Seek, Error> {
        let mut previous = None;
        loop {
            let position = scan.position();
            let step = scan.next()?;

            // An index entry names the last offset of the batch at its position, which is the first
            // batch of the scan.
            let entry = floor.take();
            let is_entry_wrong = entry.is_some_and(|entry| {
                !matches!(&step, Step::WouldBlock)
                    && !bug!(IndexNotTruncated)
                    && !matches!(&step, Step::Batch(_, header) if header.last_offset() == entry.offset)
            });
            if is_entry_wrong {
                return Ok(Seek::WrongIndexEntry);
            }

            let next = match step {
                Step::WouldBlock => return Ok(Seek::WouldBlock),
                Step::Invalid(error) => return Err(corrupt(&segment.log, position, &error)),
                Step::End => None,
                Step::Batch(_, header) => Some(header),
            };

            // The CRC does not cover a base offset, so check it against the previous batch.
            let between = offsets_between(segment, previous.as_ref(), next.as_ref());
            if between.end < between.start {
                return Err(corrupt(&segment.log, position, &OVERLAP));
            }

            match next {
                Some(header) if header.last_offset() < self.from => {
                    previous = Some(SkippedBatch { position, header });
                }
                _ => return Ok(Seek::Reached { position, previous, next }),
            }
        }
    }

    /// Reads the batches from `first` on, which is at `position`. The scan that found it started at
    /// `scanned_from`.
    fn read_batches(
        &self,
        segment: &SegmentView,
        mut scan: Scan,
        scanned_from: u64,
        position: u64,
        first: &BatchHeader,
    ) -> Result<ReadOutcome, Error> {
        let first_len = first.size_in_bytes();
        let max_bytes = match self.first_batch {
            FirstBatch::Whole | FirstBatch::UpTo(_) => self.max_bytes.max(first_len),
            FirstBatch::Limited => self.max_bytes,
        };
        if first_len > max_bytes {
            return Ok(ReadOutcome::Batches(Bytes::new()));
        }
        if first.next_offset() > self.up_to {
            // `up_to` is normally a batch boundary, so a batch that spans it is probably corrupt.
            return self.validate_spanning_batch(segment, scan, position, first);
        }

        if let Some(range) = self.find_file_range(
            segment,
            scan.read_mode(),
            scanned_from,
            position,
            first,
            max_bytes,
        )? {
            return Ok(ReadOutcome::File(range));
        }
        if first_len > self.max_bytes && !self.first_batch.allows(first_len) {
            return Ok(ReadOutcome::TooLarge(first_len));
        }

        // Read one more header, to check the last batch against its successor.
        let Some(bytes) = scan.take_bytes(position, max_bytes.saturating_add(HEADER_SIZE))? else {
            return Ok(ReadOutcome::WouldBlock);
        };
        let is_at_end = position + bytes.len() as u64 == segment.size;
        let end_offset = is_at_end.then_some(segment.end_offset);

        // The page tracker records the result, because only verified bytes may skip the buffer in
        // later reads.
        let pages = segment.log.pages();
        let len = match self.validate_batches(&bytes, max_bytes, end_offset) {
            Ok(len) => len,
            Err(Corruption { at, reason }) => {
                pages.forget_from(position);
                return Err(corrupt(&segment.log, position + at as u64, &reason));
            }
        };
        pages.mark_verified(position..position + len as u64);

        if len == first_len
            && first_len > self.max_bytes
            && let Some(range) = self.range_of_large_batch(segment, position, first)
        {
            return Ok(ReadOutcome::File(range));
        }

        // A `Bytes` slice keeps the whole buffer alive until the response is sent, so copy a small
        // result.
        let is_small = len < bytes.len() / 2;
        let batches =
            if is_small { Bytes::copy_from_slice(&bytes[..len]) } else { bytes.slice(..len) };
        Ok(ReadOutcome::Batches(batches))
    }

    /// Validates a batch that spans `up_to`. The batch is not returned.
    fn validate_spanning_batch(
        &self,
        segment: &SegmentView,
        mut scan: Scan,
        position: u64,
        header: &BatchHeader,
    ) -> Result<ReadOutcome, Error> {
        if header.next_offset() > segment.end_offset {
            return Err(corrupt(&segment.log, position, &OVERLAP));
        }

        match scan.validate_in_pieces(position, header)? {
            None => Ok(ReadOutcome::WouldBlock),
            Some(Ok(())) => Ok(ReadOutcome::Batches(Bytes::new())),
            Some(Err(error)) => Err(corrupt(&segment.log, position, &error)),
        }
    }

    /// Returns the length of the valid, whole batches to serve.
    ///
    /// `end_offset` is the segment's end offset, if `bytes` extends to the end of the segment.
    fn validate_batches(
        &self,
        bytes: &[u8],
        max_bytes: usize,
        end_offset: Option<Offset>,
    ) -> Result<usize, Corruption> {
        let mut len = 0;
        let mut next_offset = None;
        loop {
            let rest = &bytes[len..];
            let corruption = move |reason: String| Corruption { at: len, reason };

            let Ok(header) = BatchHeader::parse(rest) else {
                // The segment's last batch has no successor, so check it against the end offset.
                let overlaps_end = end_offset.is_some() && next_offset > end_offset;
                if overlaps_end {
                    return Err(corruption(OVERLAP.into()));
                }
                // End of the data, or a partial header. An unreadable batch is an error only if it
                // is the first; otherwise the next read reports it.
                if len == 0 {
                    return Err(corruption("no valid batch header at this position".into()));
                }
                return Ok(len);
            };

            // This precedes the limits: even a batch that is not served can show that the previous
            // one has a corrupt base offset.
            if next_offset.is_some_and(|next_offset| header.base_offset < next_offset) {
                return Err(corruption(OVERLAP.into()));
            }

            let size = header.size_in_bytes();
            if size > max_bytes - len || header.next_offset() > self.up_to {
                return Ok(len);
            }
            let Some(batch) = rest.get(..size) else {
                let reason = format!("batch of {size} bytes is truncated to {}", rest.len());
                return Err(corruption(reason));
            };

            // Validate recent writes too: their pages may have been evicted and read back from the
            // device.
            if !bug!(FollowerSkipsCrcCheck) {
                validate(batch).map_err(|error| corruption(error.to_string()))?;
                check_epoch(&self.epochs, &header).map_err(corruption)?;
            }

            len += size;
            next_offset = Some(header.next_offset());
        }
    }
}

/// Checks a batch's leader epoch, which its CRC does not cover, against the leader epoch cache.
pub(crate) fn check_epoch(epochs: &LeaderEpochCache, header: &BatchHeader) -> Result<(), String> {
    let stored = header.partition_leader_epoch;
    match epochs.epoch_for_offset(header.base_offset) {
        Some(epoch) if epoch != stored && stored != LeaderEpoch::default() => {
            Err(format!("batch has leader epoch {stored}, but the leader epoch cache has {epoch}"))
        }
        _ => Ok(()),
    }
}

pub(crate) const OVERLAP: &str = "batch overlaps the offsets of the previous batch";
