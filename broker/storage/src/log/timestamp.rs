//! Finding records by timestamp.

use std::path::PathBuf;

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, Timestamp,
    records::{BatchError, BatchHeader, RecordStream},
};

use super::Log;
use crate::{
    Error,
    scan::{Scan, Step},
    segment::{Segment, corrupt, max_record_timestamp},
};

/// The most segments that a search reads although their largest timestamp promises a match. Only a
/// batch that was stored without validation can break that promise. Kafka reads one.
const MATCHING_SEGMENTS_MAX: usize = 4;

/// A record found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// The record's offset.
    pub offset: Offset,
    /// The record's leader epoch, if its batch has one.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The result of a search that reads only batches up to some size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchOutcome {
    /// The record, if any matches.
    Finished(Option<TimestampOffset>),
    /// The search has to read a batch of this size.
    TooLarge(usize),
}

/// Why a search has no result.
enum Stop {
    TooLarge(usize),
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// A timestamp lookup, prepared under the partition lock and run outside it.
#[derive(Debug)]
pub struct TimestampSearch {
    target: Target,
    log_start_offset: Offset,
    /// The segments that may have the record, ascending.
    pub(super) segments: Vec<Segment>,
    holes: Vec<HoleLocation>,
    batch_bytes_max: usize,
}

/// The end of a hole, and the file and position to report for it.
#[derive(Debug)]
struct HoleLocation {
    end_offset: Offset,
    path: PathBuf,
    position: u64,
}

#[derive(Clone, Copy, Debug)]
enum Target {
    /// The first record with this timestamp or a later one.
    AtOrAfter(Timestamp),
    /// The first of the records with the largest timestamp.
    Max,
}

impl Log {
    /// Prepares a search for the first record whose timestamp is at least `at_or_after`.
    #[must_use]
    pub fn find_timestamp(&self, at_or_after: Timestamp) -> TimestampSearch {
        self.search(Target::AtOrAfter(at_or_after))
    }

    /// Prepares the search for the record with the largest timestamp (KIP-734).
    #[must_use]
    pub fn find_max_timestamp(&self) -> TimestampSearch {
        self.search(Target::Max)
    }

    fn search(&self, target: Target) -> TimestampSearch {
        let log_start_offset = self.log_start_offset;

        // Records below the log start offset stay on disk until retention runs, so skip their
        // segments.
        let first = self.segments.range(..=log_start_offset).next_back();
        let from = first.map_or(log_start_offset, |(base_offset, _)| *base_offset);
        let segments = self.segments.range(from..).map(|(_, segment)| &**segment);
        let segments = segments.filter(|segment| segment.size > 0);
        let segments = match target {
            Target::AtOrAfter(timestamp) => self.candidates_at_or_after(segments, timestamp),
            Target::Max => self.candidates_for_max(segments),
        };

        let holes = self.holes().map(|hole| HoleLocation {
            end_offset: hole.offsets.end,
            path: self.path_of(&hole),
            position: hole.position,
        });
        let (holes, batch_bytes_max) = (holes.collect(), usize::MAX);
        TimestampSearch { target, log_start_offset, segments, holes, batch_bytes_max }
    }

    /// Copies the segments that may have the first record at or after `timestamp`.
    fn candidates_at_or_after<'a>(
        &self,
        segments: impl Iterator<Item = &'a Segment>,
        timestamp: Timestamp,
    ) -> Vec<Segment> {
        let mut candidates = Vec::new();
        let mut matching = 0;
        for segment in segments {
            if segment.cached_max_timestamp().is_some_and(|max| max.timestamp < timestamp) {
                continue;
            }

            candidates.push(segment.clone());
            matching += usize::from(self.retained_max_timestamp(segment).is_some());
            if matching == MATCHING_SEGMENTS_MAX {
                break;
            }
        }
        candidates
    }

    /// Copies the segments that may have the first record with the largest timestamp.
    fn candidates_for_max<'a>(&self, segments: impl Iterator<Item = &'a Segment>) -> Vec<Segment> {
        let mut candidates = Vec::new();
        let mut best: Option<(Timestamp, &Segment)> = None;
        for segment in segments {
            match self.retained_max_timestamp(segment) {
                None => candidates.push(segment.clone()),
                Some(timestamp) if best.is_none_or(|(max, _)| timestamp > max) => {
                    best = Some((timestamp, segment));
                }
                Some(_) => {}
            }
        }

        candidates.extend(best.map(|(_, segment)| segment.clone()));
        candidates.sort_by_key(|segment| segment.base_offset);
        candidates
    }

    /// A segment's largest timestamp, if it is cached and cannot be that of a deleted record.
    fn retained_max_timestamp(&self, segment: &Segment) -> Option<Timestamp> {
        let max = segment.cached_max_timestamp()?;
        (segment.base_offset >= self.log_start_offset).then_some(max.timestamp)
    }
}

impl TimestampSearch {
    /// Runs the search. Blocks. `None` if no record matches.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`] (`NotFound` if retention has deleted a segment meanwhile),
    /// [`Error::LogDirOffline`].
    pub fn run(&self) -> Result<Option<TimestampOffset>, Error> {
        self.find_outside_holes().map_err(|stop| match stop {
            Stop::Failed(error) => error,
            Stop::TooLarge(_) => unreachable!("the search has no limit"),
        })
    }

    /// Like [`Self::run`], but it stops at a batch above `batch_bytes_max` that it has to read, so that
    /// the caller can reserve the memory first.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub fn run_up_to(self, batch_bytes_max: usize) -> Result<SearchOutcome, Error> {
        let limited = Self { batch_bytes_max, ..self };
        match limited.find_outside_holes() {
            Ok(found) => Ok(SearchOutcome::Finished(found)),
            Err(Stop::TooLarge(batch_bytes)) => Ok(SearchOutcome::TooLarge(batch_bytes)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    fn find_outside_holes(&self) -> Result<Option<TimestampOffset>, Stop> {
        let Some(found) = self.find()? else { return Ok(None) };

        // If the match directly follows a hole, the lost records may have had an earlier one.
        if let Some(hole) = self.holes.iter().find(|hole| hole.end_offset == found.offset) {
            let reason = "the first match may be among the lost records".to_owned();
            let (path, position) = (hole.path.clone(), hole.position);
            return Err(Error::Corrupt { path, position, reason }.into());
        }
        Ok(Some(found))
    }

    fn find(&self) -> Result<Option<TimestampOffset>, Stop> {
        match self.target {
            Target::AtOrAfter(timestamp) => self.first_at_or_after(timestamp, &self.segments),
            Target::Max => self.first_with_max_timestamp(),
        }
    }

    fn first_with_max_timestamp(&self) -> Result<Option<TimestampOffset>, Stop> {
        // Among segments with the same largest timestamp, the first wins.
        let mut max = Timestamp::default();
        let mut max_segment = None;
        for segment in &self.segments {
            let timestamp = self.max_timestamp(segment)?;
            if timestamp > max {
                max = timestamp;
                max_segment = Some(segment);
            }
        }

        let Some(segment) = max_segment else { return Ok(None) };
        self.first_at_or_after(max, std::slice::from_ref(segment))
    }

    fn first_at_or_after(
        &self,
        timestamp: Timestamp,
        segments: &[Segment],
    ) -> Result<Option<TimestampOffset>, Stop> {
        for segment in segments {
            if segment.max_timestamp()?.timestamp >= timestamp
                && let Some(found) = self.search_segment(segment, timestamp)?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The largest timestamp among a segment's records at or above the log start offset.
    fn max_timestamp(&self, segment: &Segment) -> Result<Timestamp, Stop> {
        let segment_max = segment.max_timestamp()?;
        if segment.base_offset >= self.log_start_offset
            || self.is_batch_retained(segment, segment_max.offset)?
        {
            return Ok(segment_max.timestamp);
        }

        // The segment's largest timestamp may belong to a deleted record, so scan the other batches.
        let mut scan = segment.scan_from(self.log_start_offset)?;
        let mut max = Timestamp::default();
        while let Some((position, header)) = self.next_batch(segment, &mut scan)? {
            let mut latest = max_record_timestamp(&header);
            // The header of a batch that spans the log start offset also counts deleted records.
            if header.base_offset < self.log_start_offset {
                let batch = self.read_batch(segment, &mut scan, position, header)?;
                latest = self.max_timestamp_in_batch(&header, &batch).unwrap_or(latest);
            }
            max = max.max(latest);
        }
        Ok(max)
    }

    /// Whether the batch that ends at `last_offset` lies entirely at or above the log start offset.
    fn is_batch_retained(&self, segment: &Segment, last_offset: Offset) -> Result<bool, Error> {
        if last_offset < self.log_start_offset {
            return Ok(false);
        }

        let mut scan = segment.scan_from(last_offset)?;
        while let Some((_, header)) = self.next_batch(segment, &mut scan)? {
            if header.last_offset() >= last_offset {
                return Ok(header.base_offset >= self.log_start_offset);
            }
        }
        Ok(false)
    }

    /// The first retained record of a segment whose timestamp is at least `timestamp`.
    fn search_segment(
        &self,
        segment: &Segment,
        timestamp: Timestamp,
    ) -> Result<Option<TimestampOffset>, Stop> {
        let from = last_offset_before(segment, timestamp)?;
        let mut scan = segment.scan_from(from.max(self.log_start_offset))?;

        while let Some((position, header)) = self.next_batch(segment, &mut scan)? {
            if header.max_timestamp < timestamp {
                continue;
            }

            let batch = self.read_batch(segment, &mut scan, position, header)?;
            let found = self.first_in_batch(&header, &batch, timestamp);
            // A malformed batch that was stored without validation counts as its first record.
            let found = found.unwrap_or_else(|_| {
                let offset = header.base_offset.max(self.log_start_offset);
                Some(timestamp_offset(&header, header.max_timestamp, offset))
            });
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The next batch that ends at or above the log start offset, and its position.
    fn next_batch(
        &self,
        segment: &Segment,
        scan: &mut Scan,
    ) -> Result<Option<(u64, BatchHeader)>, Error> {
        loop {
            let position = scan.position();
            match scan.next()? {
                Step::Batch(position, header) if header.last_offset() >= self.log_start_offset => {
                    return Ok(Some((position, header)));
                }
                Step::Batch(..) => {}
                Step::End => return Ok(None),
                Step::Invalid(error) => return Err(corrupt(&segment.log, position, &error)),
                Step::WouldBlock => unreachable!("a blocking scan always completes"),
            }
        }
    }

    /// Reads a batch and verifies its CRC. Its records may still be malformed.
    fn read_batch(
        &self,
        segment: &Segment,
        scan: &mut Scan,
        position: u64,
        header: BatchHeader,
    ) -> Result<Bytes, Stop> {
        if header.size_in_bytes() > self.batch_bytes_max {
            return Err(Stop::TooLarge(header.size_in_bytes()));
        }

        let bytes = scan.read_validated(position, &header)?;
        let bytes = bytes.expect("a blocking scan always completes");
        bytes.map_err(|error| corrupt(&segment.log, position, &error).into())
    }

    fn first_in_batch(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        at_or_after: Timestamp,
    ) -> Result<Option<TimestampOffset>, BatchError> {
        let is_wanted = |found: &TimestampOffset| found.timestamp >= at_or_after;
        self.retained_records(header, batch)?
            .find(|found| found.as_ref().map_or(true, is_wanted))
            .transpose()
    }

    fn max_timestamp_in_batch(
        &self,
        header: &BatchHeader,
        batch: &[u8],
    ) -> Result<Timestamp, BatchError> {
        let mut records = self.retained_records(header, batch)?;
        records.try_fold(Timestamp::default(), |max, found| Ok(max.max(found?.timestamp)))
    }

    /// The records of a batch at or above the log start offset.
    fn retained_records(
        &self,
        header: &BatchHeader,
        batch: &[u8],
    ) -> Result<impl Iterator<Item = Result<TimestampOffset, BatchError>>, BatchError> {
        let is_retained = |found: &TimestampOffset| found.offset >= self.log_start_offset;
        let found = RecordStream::stored(header, batch)?.map(|record| {
            record.map(|record| timestamp_offset(header, record.timestamp, record.offset))
        });
        Ok(found.filter(move |found| found.as_ref().map_or(true, is_retained)))
    }
}

fn timestamp_offset(header: &BatchHeader, timestamp: Timestamp, offset: Offset) -> TimestampOffset {
    let epoch = header.partition_leader_epoch;
    let leader_epoch = (epoch >= LeaderEpoch(0)).then_some(epoch);
    TimestampOffset { timestamp, offset, leader_epoch }
}

/// An offset below which all records of a segment are older than `timestamp`.
fn last_offset_before(segment: &Segment, timestamp: Timestamp) -> Result<Offset, Error> {
    // A time index entry has the largest timestamp up to its batch. An entry that does not match its
    // batch is damaged, and is ignored.
    Ok(match segment.time_index.view().floor(|entry| entry.timestamp < timestamp)? {
        Some(entry) if segment.has_matching_batch(entry)? => entry.offset,
        _ => segment.base_offset,
    })
}
