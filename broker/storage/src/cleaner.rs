//! The log cleaner: keeps the latest record of each key in a compacted log (`cleanup.policy`
//! includes `compact`).
//!
//! A cleaning round first scans the dirty section of the log and builds an offset map from each key
//! to its latest offset. It then rewrites the log from the start, in groups of segments, and drops
//! superseded and aborted records. Offsets, order, producer ids and compression codecs are preserved.
//!
//! The partition lock is held only briefly: [`Log::log_to_clean`](crate::Log::log_to_clean) selects
//! the segments, and a [`SwapJob`](crate::SwapJob) replaces them with the cleaned segment. Each
//! [`Cleaner::step`] does a bounded amount of work, so the caller can throttle the cleaner.

mod aborted;
mod group;
mod log_to_clean;
mod offset_map;
mod round;
mod segment_reader;

use std::collections::VecDeque;

use protocol::Timestamp;

use crate::{Error, ProducerState, log::remove_cleaned};
use aborted::AbortedInChunk;
use group::Group;
use offset_map::OffsetMap;
use round::Round;
use segment_reader::SegmentReader;

pub use group::CleanedSegment;
pub use log_to_clean::LogToClean;
pub(crate) use log_to_clean::SourceSegment;

/// Runs one cleaning round on one log.
#[derive(Debug)]
pub struct Cleaner {
    log: LogToClean,
    round: Round,
    /// The dirty segments whose keys are not in the offset map yet.
    unmapped: VecDeque<SegmentReader>,
    group: Option<Group>,
}

/// The outcome of a [`Cleaner::step`].
#[derive(Debug)]
pub enum CleanerStep {
    /// The number of bytes read. The step wrote at most as many.
    Worked(usize),
    /// A cleaned segment is ready. The caller must swap it in before the next step.
    Cleaned(CleanedSegment),
    /// The round is complete.
    Done,
}

impl Cleaner {
    /// Starts a round, and removes the `.cleaned` files of an unfinished earlier one.
    ///
    /// `producers` are the active producers: the last batch of each is retained, even if it becomes
    /// empty. `memory_bytes` limits the offset map; dirty records whose keys do not fit are left
    /// for the next round. `hash_key` must be random and different for each round.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn start(
        log: LogToClean,
        producers: impl ProducerState,
        memory_bytes: usize,
        hash_key: [u8; 16],
    ) -> Result<Self, Error> {
        remove_cleaned(&log.dir, &log.path)?;
        let map = OffsetMap::new(hash_key, memory_bytes, log.dirty_offsets());
        let unmapped = log.dirty_segments().map(SegmentReader::new).collect();
        Ok(Self { round: Round::new(&log, map, Box::new(producers)), log, unmapped, group: None })
    }

    /// Removes the unfinished `.cleaned` files to free disk space. Files that cannot be removed now
    /// are removed when the log is next cleaned or opened.
    pub fn abort(&self) {
        let _ = remove_cleaned(&self.log.dir, &self.log.path);
    }

    /// Does a bounded amount of work. Blocks on disk I/O. Also returns [`CleanerStep::Done`] if the
    /// log was truncated or the segments were deleted meanwhile.
    ///
    /// New delete horizons count from `now`. Existing ones are compared with the time that
    /// [`Log::log_to_clean`](crate::Log::log_to_clean) was given, which may be far earlier.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if a batch is damaged, so the log cannot be cleaned; [`Error::Io`],
    /// [`Error::LogDirOffline`]. After an error the log is unchanged and the cleaner must be
    /// dropped.
    pub fn step(&mut self, now: Timestamp) -> Result<CleanerStep, Error> {
        let step =
            if self.unmapped.is_empty() { self.rewrite(now) } else { self.build_offset_map() };
        let Err(error) = step else { return step };
        self.abort();
        match error {
            Error::Corrupt { .. } if self.log.truncation_watch.was_truncated() => {
                Ok(CleanerStep::Done)
            }
            error if error.is_not_found() => Ok(CleanerStep::Done),
            error => Err(error),
        }
    }

    /// Adds the keys of the next chunk of batches to the offset map.
    fn build_offset_map(&mut self) -> Result<CleanerStep, Error> {
        let reader = self.unmapped.front_mut().expect("`step` checked that a segment is unmapped");
        let mut bytes = 0;
        let batches = reader.read()?;
        let aborted = AbortedInChunk::load(&self.log.aborted, &batches)?;
        for batch in batches {
            bytes += batch.bytes.len();
            let is_aborted = aborted.transaction_of(&batch.header).is_some();
            let is_full = self
                .round
                .map_batch(&batch, is_aborted)
                .map_err(|error| reader.corrupt(&batch, &error))?;
            if is_full {
                self.unmapped.clear();
                return Ok(CleanerStep::Worked(bytes));
            }
        }
        if reader.is_at_end() {
            self.round.advance_mapped_end(reader.end_offset());
            self.unmapped.pop_front();
        }
        Ok(CleanerStep::Worked(bytes))
    }

    /// Copies the retained records of the next chunk of batches to the cleaned segment.
    fn rewrite(&mut self, now: Timestamp) -> Result<CleanerStep, Error> {
        if self.group.is_none() {
            self.round.advance_time(now);
            self.group = Group::next(&mut self.log, self.round.mapped_end());
        }
        let Some(group) = &mut self.group else { return Ok(CleanerStep::Done) };
        let bytes = group.rewrite(&mut self.round, &self.log.aborted)?;
        if !group.is_at_end() {
            return Ok(CleanerStep::Worked(bytes));
        }
        let group = self.group.take().expect("a group is in progress");
        let is_last = !self.log.has_segment_before(self.round.mapped_end());
        group
            .finish(is_last.then(|| self.round.mapped_end()), &self.round)
            .map(CleanerStep::Cleaned)
    }
}

#[cfg(test)]
mod tests;
