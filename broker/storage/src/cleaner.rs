//! The log cleaner: of every key in a compacted log it keeps the last record (`cleanup.policy` with
//! `compact`).
//!
//! A round of cleaning reads the dirty part of a log, which no round has seen yet, and notes where
//! each key was written last. Then it writes the log anew from its start, in groups of segments, and
//! leaves out what was written again later. Offsets, order, producers and codecs stay as they are.
//!
//! The partition's lock is needed for moments only: [`Log::to_clean`](crate::Log::to_clean)
//! tells what there is to clean, and a [`SwapJob`](crate::SwapJob) puts a
//! cleaned segment in the place of its originals. In between, the caller decides the pace: every
//! [`Cleaner::step`] does a bounded piece of work.

mod group;
mod log_to_clean;
mod offset_map;
mod round;
mod segment_reader;

use std::collections::VecDeque;

use protocol::{ProducerStateEntry, Timestamp};

use crate::{Error, log::remove_cleaned};
use group::Group;
use offset_map::OffsetMap;
use round::Round;
use segment_reader::SegmentReader;

pub use group::CleanedSegment;
pub use log_to_clean::LogToClean;
pub(crate) use log_to_clean::SourceSegment;

/// Cleans one log, once.
#[derive(Debug)]
pub struct Cleaner {
    log: LogToClean,
    round: Round,
    /// The dirty segments whose keys aren't known yet.
    unmapped: VecDeque<SegmentReader>,
    group: Option<Group>,
}

/// What a step came to.
#[derive(Debug)]
pub enum CleanerStep {
    /// So many bytes were read, and at most as many written.
    Worked(usize),
    /// A segment is ready to be put in its place: before the next step.
    Cleaned(CleanedSegment),
    /// There is nothing left to do.
    Done,
}

impl Cleaner {
    /// Begins a round. What an earlier one left unfinished is removed.
    ///
    /// `producers` are those that the log still knows: their last batches stay, though maybe empty.
    /// `memory_bytes` is for telling keys apart; if the dirty part has more keys than fit in, its end
    /// is left for the next round. The hash key is any random number, another one for every round.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn start(
        log: LogToClean,
        producers: &[ProducerStateEntry],
        memory_bytes: usize,
        hash_key: [u8; 16],
    ) -> Result<Self, Error> {
        remove_cleaned(&log.dir, &log.path)?;
        let map = OffsetMap::new(hash_key, memory_bytes, log.dirty_offsets());
        let unmapped = log.dirty_segments().map(SegmentReader::new).collect();
        Ok(Self { round: Round::new(&log, map, producers), log, unmapped, group: None })
    }

    /// Removes what is unfinished: on a full disk somebody needs the space. What can't be removed now is when the
    /// log is cleaned or opened again.
    pub fn give_up(&self) {
        let _ = remove_cleaned(&self.log.dir, &self.log.path);
    }

    /// Does the next piece of work, now. Blocks for the disk. There is nothing left to do either when the
    /// log was truncated, or what is to be cleaned is deleted.
    ///
    /// # Errors
    /// [`Error::Corrupt`] when a batch isn't what was written: the log can't be cleaned.
    /// [`Error::Io`], [`Error::LogDirOffline`]. The log is as it was; this cleaner is of no more use.
    pub fn step(&mut self, now: Timestamp) -> Result<CleanerStep, Error> {
        let step = if self.unmapped.is_empty() { self.rewrite(now) } else { self.map() };
        let Err(error) = step else { return step };
        self.give_up();
        match error {
            Error::Corrupt { .. } if self.log.truncations.happened() => Ok(CleanerStep::Done),
            error if error.is_not_found() => Ok(CleanerStep::Done),
            error => Err(error),
        }
    }

    /// Notes where the keys of the next few batches are.
    fn map(&mut self) -> Result<CleanerStep, Error> {
        let reader = self.unmapped.front_mut().expect("the caller has looked");
        let mut bytes = 0;
        for batch in reader.read()? {
            bytes += batch.bytes.len();
            let is_full = self.round.map(&batch).map_err(|error| reader.corrupt(&batch, &error))?;
            if is_full {
                self.unmapped.clear();
                return Ok(CleanerStep::Worked(bytes));
            }
        }
        if reader.is_at_end() {
            self.round.mapped_to(reader.end_offset());
            self.unmapped.pop_front();
        }
        Ok(CleanerStep::Worked(bytes))
    }

    /// Writes what is left of the next few batches.
    fn rewrite(&mut self, now: Timestamp) -> Result<CleanerStep, Error> {
        if self.group.is_none() {
            self.round.time_is(now);
            self.group = Group::next(&mut self.log, self.round.mapped_end());
        }
        let Some(group) = &mut self.group else { return Ok(CleanerStep::Done) };
        let bytes = group.rewrite(&self.round)?;
        if !group.is_at_end() {
            return Ok(CleanerStep::Worked(bytes));
        }
        let group = self.group.take().expect("there is one");
        let is_last = !self.log.has_segment_before(self.round.mapped_end());
        group.finish(is_last.then(|| self.round.mapped_end())).map(CleanerStep::Cleaned)
    }
}

#[cfg(test)]
mod tests;
