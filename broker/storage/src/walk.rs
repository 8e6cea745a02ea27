//! A walk over a segment that verifies each batch, and steps over damage.
//!
//! After a damaged batch, the walk resumes at the batch that its length field points to, or else at the
//! next entry of the offset index. It never searches the bytes: a record's value may hold a valid batch.

use std::{ops::Range, sync::Arc};

use protocol::{Offset, limit, records::BatchHeader, variation::Limit};

use crate::{
    Error,
    leader_epoch_cache::{LeaderEpochCache, differ_in_one_bit},
    log::{OVERLAP, check_epoch},
    offset_index::{OffsetEntry, fits_relative_offset},
    scan::{Scan, Step},
    segment::Segment,
    segment_file::SegmentFile,
    sparse_index::IndexView,
};

/// The size up to which a scan of headers reads whole batches anyway.
const SMALL_BATCH_BYTES_MAX: Limit = limit!(16 << 10, 64..=1024);

/// The size of a batch with a transaction marker.
const MARKER_BYTES: u64 = 78;

/// The unit in which a power loss tears writes.
const SECTOR_BYTES: u64 = 512;

/// A range of offsets whose records a log has lost, although it continues after them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The offsets. The range is empty for damaged bytes that held no record.
    pub offsets: Range<Offset>,
    /// False if the range may never have had records, or they may have been deleted on purpose.
    pub is_certain: bool,
    /// The check that failed.
    pub reason: String,
    /// The base offset of the segment; `None` before the first segment.
    pub(crate) segment: Option<Offset>,
    /// The position after the last good batch.
    pub(crate) position: u64,
    /// The next good batch of the segment.
    pub(crate) resume: Option<OffsetEntry>,
    /// The size of the damaged bytes, if they are known to be one batch.
    pub(crate) batch_bytes: Option<u64>,
    /// Whether the sequence numbers around the hole show that one producer's records fill it.
    pub(crate) has_only_records: bool,
    /// The size of the hole's only batch, if that is intact apart from one bit of its leader epoch.
    pub(crate) flipped_epoch_bytes: Option<usize>,
    /// For the last hole that a log lists: the end of the further ones, for which it had no room.
    pub(crate) unlisted_end: Option<Offset>,
}

impl Hole {
    /// Whether the hole is one batch that has the size of a transaction marker.
    #[must_use]
    pub fn has_marker_size(&self) -> bool {
        self.batch_bytes == Some(MARKER_BYTES)
    }

    /// Whether the hole is one batch that is intact, apart from one bit of its leader epoch.
    #[must_use]
    pub fn has_flipped_epoch(&self) -> bool {
        self.flipped_epoch_bytes.is_some()
    }

    pub(crate) fn may_hold_marker(&self) -> bool {
        !self.offsets.is_empty()
            && !self.has_only_records
            && (self.batch_bytes.is_none() || self.has_marker_size())
    }

    /// Whether the hole is at the start of the log, whose first segments are missing.
    #[must_use]
    pub fn is_before_first_segment(&self) -> bool {
        self.segment.is_none()
    }

    /// The first offset of the segment that the hole's repair rewrites.
    #[must_use]
    pub fn segment_start(&self) -> Offset {
        self.segment.unwrap_or(self.offsets.start)
    }
}

/// The result of one [`Walk::next`].
#[derive(Debug)]
pub(crate) enum Found {
    Batch(u64, BatchHeader),
    Hole(Hole),
    End,
}

/// The meaning of a gap between a segment's last batch and its end offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndGap {
    /// Kafka's cleaner has left it, or a follower has skipped far ahead.
    Accepted,
    /// No checksum confirms or contradicts it.
    Unexplained,
    /// The segment had more batches, or another segment followed it.
    Lost,
}

/// How many damaged batches in a row are skipped by their length fields, before the index is used.
const SKIPPED_BATCHES_MAX: Limit = limit!(64, 1..=4);

#[derive(Debug)]
pub(crate) struct Walk {
    scan: Scan,
    base_offset: Offset,
    end_offset: Offset,
    end_gap: EndGap,
    /// The offset after the last good batch.
    next_offset: Offset,
    previous: Option<BatchHeader>,
    index: IndexView<OffsetEntry>,
    /// The index's entries, once damage has made them necessary.
    entries: Option<Vec<OffsetEntry>>,
    epochs: LeaderEpochCache,
    verifies_large_batches: bool,
}

impl Walk {
    /// Walks a segment from its start, through the handle `log`.
    pub(crate) fn new(
        segment: &Segment,
        log: &Arc<SegmentFile>,
        end_offset: Offset,
        end_gap: EndGap,
    ) -> Self {
        Self {
            scan: Scan::new(log, 0, segment.size),
            base_offset: segment.base_offset,
            end_offset,
            end_gap,
            next_offset: segment.base_offset,
            previous: None,
            index: segment.offset_index.view(),
            entries: None,
            epochs: LeaderEpochCache::default(),
            verifies_large_batches: true,
        }
    }

    /// Also checks each batch's leader epoch, and reads `read_bytes` at a time.
    pub(crate) fn with_epochs(self, epochs: &LeaderEpochCache, read_bytes: usize) -> Self {
        let scan = self.scan.with_reads(crate::segment_file::ReadMode::Blocking, read_bytes);
        Self { scan, epochs: epochs.clone(), ..self }
    }

    /// Reads only the header of a large batch, unless it is transactional.
    pub(crate) fn skipping_large_batches(self) -> Self {
        Self { verifies_large_batches: false, ..self }
    }

    /// Starts at the last index entry that satisfies `before`, if the batch there is good.
    pub(crate) fn seek(&mut self, before: impl Fn(&OffsetEntry) -> bool) -> Result<(), Error> {
        // The index only saves time. Without it the walk still finds what is left of the segment.
        let entry = match self.index.floor(before) {
            Err(error) if error.is_damage() => None,
            entry => entry?,
        };
        let found = entry.map(|entry| self.batch_of(entry)).transpose()?.flatten();
        self.scan.seek(found.map_or(0, |(position, _)| position));
        self.next_offset = found.map_or(self.base_offset, |(_, header)| header.base_offset);
        Ok(())
    }

    /// Includes the batches that were appended since the walk began.
    pub(crate) fn extend(&mut self, size: u64, end_offset: Offset, epochs: &LeaderEpochCache) {
        self.scan.set_limit(size);
        (self.end_offset, self.epochs) = (end_offset, epochs.clone());
    }

    /// Uses these entries, because the caller rewrites the index.
    pub(crate) fn with_index(self, entries: Vec<OffsetEntry>) -> Self {
        Self { entries: Some(entries), ..self }
    }

    fn load_index(&mut self) -> Result<(), Error> {
        if self.entries.is_none() {
            self.entries = Some(self.index.entries()?);
        }
        Ok(())
    }

    pub(crate) fn position(&self) -> u64 {
        self.scan.position()
    }

    /// The bytes of the batch that [`Walk::next`] has just returned.
    pub(crate) fn bytes(&mut self, position: u64, header: &BatchHeader) -> Result<&[u8], Error> {
        self.scan.batch_bytes(position, header)
    }

    pub(crate) fn next(&mut self) -> Result<Found, Error> {
        let position = self.scan.position();
        let mut with_other_epoch = None;
        let (reason, is_certain, resume) = match self.check_except_epoch() {
            Ok(Ok(Some(header))) => {
                let Err(reason) = check_epoch(&self.epochs, &header) else {
                    self.next_offset = header.next_offset();
                    self.previous = Some(header);
                    return Ok(Found::Batch(position, header));
                };
                with_other_epoch = Some(header);
                (reason, true, self.find_resume(position)?)
            }
            Ok(Ok(None))
                if self.next_offset >= self.end_offset || self.end_gap == EndGap::Accepted =>
            {
                return Ok(Found::End);
            }
            Ok(Ok(None)) => (MISSING.to_owned(), self.end_gap == EndGap::Lost, None),
            Ok(Err(reason)) => (reason, true, self.find_resume(position)?),
            Err(error) if error.is_not_found() => {
                ("the segment's file is missing".to_owned(), true, None)
            }
            Err(error) => return Err(error),
        };

        let batch_bytes = self.size_of_single_batch(position, resume.map(|(at, _)| at))?;
        let origin = |it: BatchHeader| {
            (
                it.producer_id,
                it.producer_epoch,
                it.base_offset.0.wrapping_sub(it.base_sequence.0.into()),
            )
        };
        let has_only_records = self.previous.zip(resume).is_some_and(|(before, (_, after))| {
            before.base_sequence.0.min(after.base_sequence.0) >= 0
                && origin(before) == origin(after)
        });

        let end = resume.map_or(self.end_offset, |(_, header)| header.base_offset);
        let offsets = std::mem::replace(&mut self.next_offset, end)..end;
        let with_flipped_epoch = with_other_epoch.filter(|it| {
            let cached = self.epochs.epoch_for_offset(it.base_offset);
            offsets == (it.base_offset..it.next_offset())
                && cached.is_some_and(|epoch| differ_in_one_bit(epoch, it.partition_leader_epoch))
        });

        self.scan.seek(resume.map_or(u64::MAX, |(position, _)| position));
        let resume = resume.and_then(|(position, header)| {
            Some(OffsetEntry { offset: header.last_offset(), position: position.try_into().ok()? })
        });
        let segment = Some(self.base_offset);
        Ok(Found::Hole(Hole {
            offsets,
            is_certain,
            reason,
            segment,
            position,
            resume,
            batch_bytes,
            has_only_records,
            flipped_epoch_bytes: with_flipped_epoch.map(|it| it.size_in_bytes()),
            unlisted_end: None,
        }))
    }

    fn size_of_single_batch(
        &mut self,
        position: u64,
        resume: Option<u64>,
    ) -> Result<Option<u64>, Error> {
        let Some(resume) = resume else { return Ok(None) };
        self.scan.seek(position);
        Ok((self.scan.skip_damaged()? && self.scan.position() == resume).then(|| resume - position))
    }

    /// The bytes of a hole that is one batch.
    pub(crate) fn damaged_bytes(&mut self, hole: &Hole) -> Result<Option<bytes::Bytes>, Error> {
        let len = hole.batch_bytes.and_then(|it| usize::try_from(it).ok());
        len.map_or(Ok(None), |len| self.scan.take_bytes(hole.position, len))
    }

    /// The bytes of a hole that [`Hole::has_flipped_epoch`].
    pub(crate) fn batch_with_flipped_epoch(
        &mut self,
        hole: &Hole,
    ) -> Result<Option<bytes::Bytes>, Error> {
        hole.flipped_epoch_bytes.map_or(Ok(None), |len| self.scan.take_bytes(hole.position, len))
    }

    /// Whether a crash may have caused a hole. A sector that a write did not reach reads as zeros, so a bad batch
    /// without one was written whole, and damaged later.
    pub(crate) fn may_be_torn(&mut self, hole: &Hole) -> Result<bool, Error> {
        let Some(bytes) = self.damaged_bytes(hole)? else { return Ok(true) };
        let [first, sector] = [SECTOR_BYTES - hole.position % SECTOR_BYTES, SECTOR_BYTES]
            .map(|it| usize::try_from(it).expect("at most SECTOR_BYTES"));
        let (first, rest) = bytes.split_at(first.min(bytes.len()));
        Ok(rest.chunks(sector).chain([first]).any(|part| part.iter().all(|byte| *byte == 0)))
    }

    /// The leader epoch of the next batch or, if its header is damaged, of the batch after that
    /// hole. Does not advance.
    pub(crate) fn peek_epoch(&mut self) -> Result<Option<protocol::LeaderEpoch>, Error> {
        let position = self.scan.position();
        match self.scan.peek() {
            Ok(Step::Batch(_, header)) => Ok(Some(header.partition_leader_epoch)),
            Ok(Step::Invalid(_)) => {
                let resume = self.find_resume(position)?;
                self.scan.seek(position);
                Ok(resume.map(|(_, header)| header.partition_leader_epoch))
            }
            Ok(Step::End) => Ok(None),
            Ok(Step::WouldBlock) => unreachable!("a blocking scan always completes"),
            // `Walk::next` reports a missing file as a hole.
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Verifies the batch at the scan's position, and moves past it. `None` at the end.
    fn check(&mut self) -> Result<Result<Option<BatchHeader>, String>, Error> {
        Ok(match self.check_except_epoch()? {
            Ok(Some(header)) => check_epoch(&self.epochs, &header).map(|()| Some(header)),
            other => other,
        })
    }

    fn check_except_epoch(&mut self) -> Result<Result<Option<BatchHeader>, String>, Error> {
        let (position, header) = match self.scan.next()? {
            Step::Batch(position, header) => (position, header),
            Step::End => return Ok(Ok(None)),
            Step::Invalid(error) => return Ok(Err(error.to_string())),
            Step::WouldBlock => unreachable!("a blocking scan always completes"),
        };
        if header.base_offset < self.next_offset
            || header.next_offset() > self.end_offset
            || !fits_relative_offset(self.base_offset, header.last_offset())
        {
            return Ok(Err(OVERLAP.to_owned()));
        }
        let is_verified = self.verifies_large_batches
            || header.size_in_bytes() <= SMALL_BATCH_BYTES_MAX.get()
            || header.attributes.is_transactional();
        if is_verified && let Err(error) = self.scan.validate(position, &header)? {
            return Ok(Err(error.to_string()));
        }
        // The CRC does not cover the base offset. A raised one leaves a gap, and overlaps its successor.
        let gap = header.base_offset.0 - self.next_offset.0;
        if gap > 0
            && let Step::Batch(_, next) = self.scan.peek()?
            && next.base_offset < header.next_offset()
            && next.base_offset >= header.next_offset().plus(-gap)
        {
            return Ok(Err(OVERLAP.to_owned()));
        }
        Ok(Ok(Some(header)))
    }

    /// The first good batch after the damaged one at `position`.
    fn find_resume(&mut self, position: u64) -> Result<Option<(u64, BatchHeader)>, Error> {
        self.scan.seek(position);
        for _ in 0..SKIPPED_BATCHES_MAX.get() {
            if !self.scan.skip_damaged()? {
                break;
            }
            let next = self.scan.position();
            if let Ok(Some(header)) = self.check()? {
                return Ok(Some((next, header)));
            }
            self.scan.seek(next);
        }
        self.load_index()?;
        let entries = self.entries.iter().flatten().filter(|it| u64::from(it.position) > position);
        for entry in entries.copied().collect::<Vec<_>>() {
            if let found @ Some(_) = self.batch_of(entry)? {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The batch of an index entry, if both are good.
    fn batch_of(&mut self, entry: OffsetEntry) -> Result<Option<(u64, BatchHeader)>, Error> {
        let position = u64::from(entry.position);
        self.scan.seek(position);
        let header = match self.check() {
            Err(error) if error.is_not_found() => None,
            checked => checked?.ok().flatten(),
        };
        Ok(header
            .filter(|header| header.last_offset() == entry.offset)
            .map(|header| (position, header)))
    }
}

/// The reason for a hole without damaged bytes.
pub(crate) const MISSING: &str = "a segment is missing, or has lost its last batches";
