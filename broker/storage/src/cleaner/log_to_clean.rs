//! What of a log can be cleaned, and whether it's time to: the part of Kafka's `LogCleanerManager`
//! that looks at one log.

use std::{collections::VecDeque, path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp};

use crate::{
    Error, LogConfig, LogDir, leader_epoch_checkpoint::LeaderEpochs, log::Truncations,
    segment::Segment, segment_file::SegmentFile,
};

/// A log that has something to clean, as it was at some moment.
#[derive(Debug)]
pub struct LogToClean {
    pub(crate) dir: Arc<LogDir>,
    pub(crate) path: PathBuf,
    pub(crate) config: LogConfig,
    /// When that was.
    pub(crate) now: Timestamp,
    /// What lies before it is clean: no key occurs twice.
    pub(crate) first_dirty_offset: Offset,
    /// All segments that may be written anew, oldest first, the clean ones too. None is empty.
    pub(crate) segments: VecDeque<SourceSegment>,
    pub(crate) epochs: LeaderEpochs,
    pub(crate) truncations: Truncations,
    pub(crate) keeps_tombstones: bool,
}

/// What the cleaner needs to know of a segment.
#[derive(Clone, Debug)]
pub(crate) struct SourceSegment {
    pub(crate) base_offset: Offset,
    /// The next segment's base offset.
    pub(crate) end_offset: Offset,
    pub(crate) log: Arc<SegmentFile>,
    pub(crate) size: u64,
}

impl LogToClean {
    /// Drops no tombstone, however old: a replica that is away has yet to hear what was deleted. It would have the
    /// deleted records for ever, and everybody else would when it leads.
    pub fn keep_tombstones(&mut self) {
        self.keeps_tombstones = true;
    }

    /// How much of what can be cleaned is dirty, from 0 to 1, by bytes. The cleaner takes the log
    /// first that has the most.
    #[must_use]
    pub fn dirty_ratio(&self) -> f64 {
        let bytes: u64 = self.segments.iter().map(|segment| segment.size).sum();
        let dirty: u64 = self.dirty_segments().map(|segment| segment.size).sum();
        dirty as f64 / bytes as f64
    }

    /// Whether the log is to be cleaned now: it's dirty enough (`min.cleanable.dirty.ratio`), or some
    /// of it has been for too long (`max.compaction.lag.ms`). May read a header per dirty segment.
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

    /// How many records the dirty part may have.
    pub(super) fn dirty_offsets(&self) -> usize {
        let end = self.segments.back().map_or(self.first_dirty_offset, |last| last.end_offset);
        usize::try_from(end.0 - self.first_dirty_offset.0).unwrap_or(usize::MAX)
    }

    pub(super) fn has_segment_before(&self, offset: Offset) -> bool {
        self.segments.front().is_some_and(|segment| segment.base_offset < offset)
    }
}
