//! Reading batches by offset.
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
}

/// The batches of a read.
#[derive(Debug)]
pub enum Fetched {
    /// The batches, in memory. There may be none.
    Bytes(Bytes),
    /// The batches, still in their file.
    File(FileRange),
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
    end_offset: Offset,
    pub(super) log: Arc<SegmentFile>,
    pub(super) size: u64,
    pub(super) floor: Floor<OffsetEntry>,
    /// The batch after the last hole before the offset. No scan starts earlier.
    resume: Option<OffsetEntry>,
    /// Whether a gap after the last batch is no sign of damage.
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
    /// All batches of the segment precede the requested offset.
    Exhausted,
    /// The data is not in the page cache.
    WouldBlock,
}

impl Log {
    /// Locates the batches from the one that contains `from`, limited by the exclusive offset
    /// `up_to` and by `max_bytes`. Does no I/O.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`]; [`Error::Corrupt`] within a hole. A slice ends before the next hole.
    /// `from` may equal the log end offset, which gives an empty slice.
    pub fn locate(
        &self,
        from: Offset,
        max_bytes: usize,
        up_to: Offset,
        first_batch: FirstBatch,
    ) -> Result<Slice, Error> {
        let (log_start_offset, log_end_offset) = (self.log_start_offset, self.log_end_offset);
        if !(log_start_offset..=log_end_offset).contains(&from) {
            return Err(Error::OffsetOutOfRange { offset: from, log_start_offset, log_end_offset });
        }
        let hole = self.damage.holes.iter().find(|hole| hole.offsets.end > from && from < up_to);
        if let Some(hole) = hole.filter(|hole| hole.offsets.start <= from) {
            return Err(self.error_for(hole));
        }
        let up_to = hole.map_or(up_to, |hole| up_to.min(hole.offsets.start));
        let floor = self.segments.range(..=from).next_back().map(|(base_offset, _)| *base_offset);
        let mut segments =
            self.segments.range(floor.unwrap_or(from)..).map(|(_, s)| s).filter(|s| s.size > 0);
        let mut segment = || segments.next().map(|segment| self.segment_view(segment, from));
        Ok(Slice {
            from,
            up_to,
            max_bytes,
            first_batch,
            segments: if from < up_to && !self.is_truncating() {
                [segment(), segment()]
            } else {
                [None, None]
            },
            epochs: self.epochs.clone(),
            truncation_watch: self.watch_truncations(),
        })
    }

    fn segment_view(&self, segment: &Segment, from: Offset) -> SegmentView {
        let holes =
            || self.damage.holes.iter().filter(|hole| hole.segment == Some(segment.base_offset));
        let next_hole = holes().find(|hole| hole.offsets.end > from);
        let is_uncompared =
            segment.are_indexes_compared.as_ref().is_some_and(|it| !it.load(Ordering::Relaxed));
        SegmentView {
            base_offset: segment.base_offset,
            end_offset: next_hole.map_or_else(
                || self.segment_end_offset(segment.base_offset),
                |hole| hole.offsets.start,
            ),
            log: Arc::clone(&segment.log),
            size: next_hole.map_or(segment.size, |hole| hole.position),
            floor: segment.floor(from),
            resume: holes().rfind(|hole| hole.offsets.end <= from).and_then(|hole| hole.resume),
            accepts_end_gap: self.end_gap_of(segment) == EndGap::Accepted,
            uncompared: is_uncompared.then(|| Box::new(segment.clone())),
            range_finder: None,
        }
    }
}

/// The end of a scan for the first batch of a read.
enum Seek {
    WrongIndexEntry,
    WouldBlock,
    /// `next` is the batch at `position`, or `None` at the segment's end. `previous` is the last skipped
    /// batch, with its position.
    Reached {
        position: u64,
        previous: Option<(u64, BatchHeader)>,
        next: Option<BatchHeader>,
    },
}

/// The offsets between two neighbouring batches, or between a batch and the segment's bounds.
fn offsets_between(
    segment: &SegmentView,
    previous: Option<&(u64, BatchHeader)>,
    next: Option<&BatchHeader>,
) -> Range<Offset> {
    let start = previous.map_or(segment.base_offset, |(_, header)| header.next_offset());
    start..next.map_or(segment.end_offset, |header| header.base_offset)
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
        }
    }

    /// Like [`Slice::fetch_cached`], into memory.
    ///
    /// # Errors
    /// As [`Slice::fetch`].
    pub fn read_cached(&self) -> Result<Option<Bytes>, Error> {
        Ok(match self.fetch_cached()? {
            Some(Fetched::Bytes(bytes)) => Some(bytes),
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
        let is_first = segment
            .are_indexes_compared
            .as_ref()
            .is_some_and(|it| !it.swap(true, Ordering::Relaxed));
        if is_first && Some(segment.read_indexes_crc()?) != segment.indexes_crc {
            return Err(corrupt(segment.offset_index.file(), 0, &"the indexes fail their CRC"));
        }
        Ok(())
    }

    /// The offsets that the batches lie in, apart from the start of the first batch.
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
            ReadOutcome::Exhausted => Some(Fetched::Bytes(Bytes::new())),
            ReadOutcome::WouldBlock => None,
        })
    }

    fn fetch_segment(
        &self,
        segment: &SegmentView,
        read_mode: ReadMode,
    ) -> Result<ReadOutcome, Error> {
        let Some(floor) = segment.floor.resolve(read_mode, |entry| entry.offset <= self.from)?
        else {
            return Ok(ReadOutcome::WouldBlock);
        };
        let position =
            |entry: Option<OffsetEntry>| entry.map_or(0, |entry| u64::from(entry.position));
        let floor = if position(floor) < position(segment.resume) { segment.resume } else { floor };
        let scan = Scan::new(&segment.log, position(floor), segment.size)
            .with_reads(read_mode, SEEK_READ_BYTES.get());
        match self.seek_and_read(segment, scan, floor)? {
            Some(found) => Ok(found),
            // The index entry is wrong. Until the index is rebuilt, scan from the start of the
            // segment.
            None => {
                let scan = Scan::new(&segment.log, position(segment.resume), segment.size)
                    .with_reads(read_mode, SEEK_READ_BYTES.get());
                let found = self.seek_and_read(segment, scan, None)?;
                Ok(found.expect("a scan from the segment start uses no index entry"))
            }
        }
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
        let gap = offsets_between(segment, previous.as_ref(), next.as_ref());
        // Either compaction left a gap here, or the previous batch's last offset is corrupt, so
        // verify that batch's CRC.
        let is_in_gap = !gap.is_empty() && (next.is_none() || gap.end > self.from);
        if is_in_gap && let Some((position, header)) = previous {
            let Some(validated) = scan.read_validated(position, &header)? else {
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
            let (step, entry) = (scan.next()?, floor.take());
            let is_entry_wrong = entry.is_some_and(|entry| {
                !matches!(&step, Step::WouldBlock)
                    && !bug!(IndexNotTruncated)
                    && !matches!(&step, Step::Batch(_, header) if header.last_offset() == entry.offset)
            });
            let next = match step {
                _ if is_entry_wrong => return Ok(Seek::WrongIndexEntry),
                Step::WouldBlock => return Ok(Seek::WouldBlock),
                Step::Invalid(error) => return Err(corrupt(&segment.log, position, &error)),
                Step::End => None,
                Step::Batch(_, header) => Some(header),
            };
            let between = offsets_between(segment, previous.as_ref(), next.as_ref());
            if between.end < between.start {
                return Err(corrupt(&segment.log, position, &OVERLAP));
            }
            match next {
                Some(header) if header.last_offset() < self.from => {
                    previous = Some((position, header))
                }
                _ => return Ok(Seek::Reached { position, previous, next }),
            }
        }
    }

    /// Reads the batches from `position` on.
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
            FirstBatch::Whole => self.max_bytes.max(first_len),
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
            (position, first),
            max_bytes,
        )? {
            return Ok(ReadOutcome::File(range));
        }
        // Read one more header, to check the last batch against its successor.
        let Some(bytes) = scan.take_bytes(position, max_bytes.saturating_add(HEADER_SIZE))? else {
            return Ok(ReadOutcome::WouldBlock);
        };
        let at_end = position + bytes.len() as u64 == segment.size;
        let end_offset = at_end.then_some(segment.end_offset);
        let pages = segment.log.pages();
        let len =
            self.validate_batches(&bytes, max_bytes, end_offset).map_err(|(at, reason)| {
                pages.forget_from(position);
                corrupt(&segment.log, position + at as u64, &reason)
            })?;
        pages.mark_verified(position..position + len as u64);
        // A `Bytes` slice keeps the whole buffer alive until the response is sent, so copy a small
        // result.
        Ok(ReadOutcome::Batches(match len < bytes.len() / 2 {
            true => Bytes::copy_from_slice(&bytes[..len]),
            false => bytes.slice(..len),
        }))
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
        match scan.read_validated(position, header)? {
            None => Ok(ReadOutcome::WouldBlock),
            Some(Ok(_)) => Ok(ReadOutcome::Batches(Bytes::new())),
            Some(Err(error)) => Err(corrupt(&segment.log, position, &error)),
        }
    }

    /// Returns the length of the valid, whole batches to serve. An error carries the position of
    /// the corruption.
    ///
    /// `end_offset` is the segment's end offset, if `bytes` extends to the end of the segment.
    fn validate_batches(
        &self,
        bytes: &[u8],
        max_bytes: usize,
        end_offset: Option<Offset>,
    ) -> Result<usize, (usize, String)> {
        let mut len = 0;
        let mut next_offset = None;
        loop {
            let rest = &bytes[len..];
            let Ok(header) = BatchHeader::parse(rest) else {
                // End of the data, or a partial header. An unreadable batch is an error only if it
                // is the first; otherwise the next read reports it.
                if next_offset > end_offset && end_offset.is_some() {
                    return Err((len, OVERLAP.into()));
                }
                return if len > 0 {
                    Ok(len)
                } else {
                    Err((0, "no valid batch header at this position".into()))
                };
            };
            if next_offset.is_some_and(|next_offset| header.base_offset < next_offset) {
                return Err((len, OVERLAP.into()));
            }
            let size = header.size_in_bytes();
            if size > max_bytes - len || header.next_offset() > self.up_to {
                return Ok(len);
            }
            let Some(batch) = rest.get(..size) else {
                return Err((len, format!("batch of {size} bytes is truncated to {}", rest.len())));
            };
            // Validate recent writes too: their pages may have been evicted and read back from the
            // device.
            if !bug!(FollowerSkipsCrcCheck) {
                validate(batch).map_err(|error| (len, error.to_string()))?;
                check_epoch(&self.epochs, &header).map_err(|reason| (len, reason))?;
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
