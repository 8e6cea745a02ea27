//! The cleanable section of a log, and whether cleaning is due: the per-log part of Kafka's
//! `LogCleanerManager`.

use std::{collections::VecDeque, path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp};

use crate::{
    AbortedLookup, Error, LogConfig, LogDir,
    leader_epoch_cache::LeaderEpochCache,
    log::TruncationWatch,
    segment::{ContentId, Segment},
    segment_file::SegmentFile,
};

/// A snapshot of a log that has dirty, cleanable segments.
#[derive(Debug)]
pub struct LogToClean {
    pub(crate) dir: Arc<LogDir>,
    pub(crate) path: PathBuf,
    pub(crate) config: LogConfig,
    /// The time of the snapshot.
    pub(crate) now: Timestamp,
    /// The end of the clean section, in which no key occurs twice.
    pub(crate) first_dirty_offset: Offset,
    /// The cleanable segments, clean and dirty, oldest first. None is empty.
    pub(crate) segments: VecDeque<SourceSegment>,
    pub(crate) aborted: AbortedLookup,
    pub(crate) epochs: LeaderEpochCache,
    pub(crate) truncation_watch: TruncationWatch,
    pub(crate) keeps_tombstones: bool,
}

/// The cleaner's view of a segment.
#[derive(Clone, Debug)]
pub(crate) struct SourceSegment {
    pub(crate) base_offset: Offset,
    /// The next segment's base offset.
    pub(crate) end_offset: Offset,
    pub(crate) content: ContentId,
    pub(crate) log: Arc<SegmentFile>,
    pub(crate) size: u64,
}

impl LogToClean {
    /// Retains all tombstones and transaction markers, even past their delete horizon. A replica
    /// that is offline has not fetched them yet: it would keep the deleted records, or an open
    /// transaction, forever, and spread them if it became leader.
    pub fn keep_tombstones(&mut self) {
        self.keeps_tombstones = true;
    }

    /// The dirty share of the cleanable bytes, from 0 to 1. The log with the highest ratio is
    /// cleaned first.
    #[must_use]
    pub fn dirty_ratio(&self) -> f64 {
        let bytes: u64 = self.segments.iter().map(|segment| segment.size).sum();
        let dirty: u64 = self.dirty_segments().map(|segment| segment.size).sum();
        dirty as f64 / bytes as f64
    }

    /// Whether cleaning is due: the dirty ratio exceeds `min.cleanable.dirty.ratio`, or a dirty
    /// segment is older than `max.compaction.lag.ms`. May read one batch header per dirty segment.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn is_due(&self) -> Result<bool, Error> {
        if self.dirty_ratio() > self.config.min_cleanable_dirty_ratio {
            return Ok(true);
        }
        let latest = self.now.0.saturating_sub(self.config.max_compaction_lag_ms);
        if latest <= 0 {
            return Ok(false);
        }
        for segment in self.dirty_segments() {
            let first = Segment::first_timestamp_in(&segment.log, segment.size)?;
            if first.is_some_and(|first| first.0 > 0 && first.0 < latest) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn dirty_segments(&self) -> impl Iterator<Item = &SourceSegment> {
        self.segments.iter().filter(|segment| segment.end_offset > self.first_dirty_offset)
    }

    /// An upper bound on the number of dirty records.
    pub(super) fn dirty_offsets(&self) -> usize {
        let end = self.segments.back().map_or(self.first_dirty_offset, |last| last.end_offset);
        usize::try_from(end.0 - self.first_dirty_offset.0).unwrap_or(usize::MAX)
    }

    pub(super) fn has_segment_before(&self, offset: Offset) -> bool {
        self.segments.front().is_some_and(|segment| segment.base_offset < offset)
    }
}
