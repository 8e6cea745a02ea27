//! The log's side of compaction: selecting the cleanable segments, and swapping in a cleaned one.

use std::{path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp, bug};

use super::{AgeLookup, Log, swap};
use crate::{
    CleanedSegment, DeletedFiles, Error, LogDir, LogToClean,
    cleaner::SourceSegment,
    segment::{SNAPSHOT, Segment, file_name},
    txn_index::{self, Summary},
};

/// The replacement of segments by a cleaned one. Appends, rolls and reads continue meanwhile; no
/// sync, deletion, truncation or other swap of the log may overlap with it.
#[derive(Debug)]
#[must_use = "nothing is replaced before this is run and passed to `Log::finish_swap`"]
pub struct SwapJob {
    dir: Arc<LogDir>,
    path: PathBuf,
    base_offset: Offset,
    size: u64,
    txn_index: Option<Summary>,
    clean_end: Option<Offset>,
    originals: Vec<Segment>,
    /// The offsets of the producer snapshots inside the cleaned segment's range.
    snapshots: Vec<Offset>,
    is_swapped: bool,
    removed_snapshots: usize,
    files: DeletedFiles,
}

impl SwapJob {
    /// Replaces the original segments' files with the cleaned ones, durably. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. A swap that fails halfway takes the log directory
    /// offline: recovery finishes it.
    pub fn run(&mut self) -> Result<(), Error> {
        let (dir, path) = (&self.dir, &self.path);
        dir.before_write()?;
        // Readers use the originals until `finish_swap`, so open their files before renaming them.
        for original in &self.originals {
            original.open_files()?;
            self.files.track_readers(original);
        }
        let originals: Vec<Offset> = self.originals.iter().map(|s| s.base_offset).collect();
        swap::begin(dir, path, self.base_offset)
            .and_then(|()| swap::finish(dir, path, self.base_offset, &originals, &mut self.files))
            .inspect_err(|error| dir.fail(path, error))?;
        self.is_swapped = true;
        if self.txn_index.is_none() {
            // An empty file may have replaced the first original's.
            dir.remove_if_exists(&path.join(file_name(self.base_offset, txn_index::EXTENSION)))?;
        }
        for offset in &self.snapshots {
            dir.remove_if_exists(&path.join(file_name(*offset, SNAPSHOT)))?;
            self.removed_snapshots += 1;
        }
        Ok(())
    }

    /// Closes the originals, and returns their renamed files. Call it outside the lock.
    pub fn into_deleted_files(self) -> DeletedFiles {
        self.files
    }
}

/// The closed segments of a compacted log, in bytes. The active segment is never cleaned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanerBacklog {
    /// The segments that have been compacted.
    pub clean_bytes: u64,
    /// The segments that have not, whether or not they may be cleaned yet.
    pub dirty_bytes: u64,
}

impl Log {
    /// The cleaner's remaining work, which is none if the log is not compacted. Needs no disk access.
    #[must_use]
    pub fn cleaner_backlog(&self) -> CleanerBacklog {
        let mut backlog = CleanerBacklog::default();
        if !self.config.compact {
            return backlog;
        }
        let first_dirty_offset = self.first_dirty_offset();
        for (base_offset, segment) in self.segments.range(..self.active().base_offset) {
            match self.segment_end_offset(*base_offset) > first_dirty_offset {
                true => backlog.dirty_bytes += segment.size,
                false => backlog.clean_bytes += segment.size,
            }
        }
        backlog
    }

    /// Selects the cleanable segments; `None` if none is dirty, or the log is not compacted.
    ///
    /// Records from `last_stable_offset` on are excluded and supersede nothing, because they may
    /// still be truncated or aborted. The active segment and dirty segments younger than
    /// `min.compaction.lag.ms` are excluded too.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn log_to_clean(
        &self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<Option<LogToClean>, Error> {
        if !self.config.compact {
            return Ok(None);
        }
        let first_dirty_offset = self.first_dirty_offset();
        let stable_end = if bug!(CompactionAboveHighWatermark) {
            self.log_end_offset
        } else {
            last_stable_offset
        };
        let mut segments = Vec::new();
        for segment in self.segments.range(..self.active().base_offset).map(|(_, segment)| segment)
        {
            let end_offset = self.segment_end_offset(segment.base_offset);
            // Only durable segments are cleaned: recovery assumes that the segments it scans were
            // not rewritten.
            let is_durable = segment.is_synced() && segment.indexes_synced;
            let is_dirty = end_offset > first_dirty_offset;
            if end_offset > stable_end.min(self.recovery_point)
                || !is_durable
                || (is_dirty && self.is_too_young(segment, now)?)
            {
                break;
            }
            segments.push(SourceSegment {
                base_offset: segment.base_offset,
                end_offset,
                content: segment.content.clone(),
                log: segment.log.clone(),
                size: segment.size,
            });
        }
        segments.retain(|segment| segment.size > 0);
        let end_offset = segments.last().map(|last| last.end_offset);
        let Some(end_offset) = end_offset.filter(|end| *end > first_dirty_offset) else {
            return Ok(None);
        };
        Ok(Some(LogToClean {
            dir: self.dir.clone(),
            path: self.path.clone(),
            config: self.config.clone(),
            now,
            first_dirty_offset,
            segments: segments.into(),
            aborted: self.locate_aborted(&(self.first_base_offset()..end_offset)),
            epochs: self.epochs.clone(),
            truncation_watch: self.watch_truncations(),
            keeps_tombstones: false,
        }))
    }

    /// The lookup to run so that [`Log::log_to_clean`] needs no disk access; `None` if all ages are
    /// cached.
    #[must_use]
    pub fn age_lookup_for_cleaning(&self) -> Option<AgeLookup> {
        if !self.config.compact || self.config.min_compaction_lag_ms <= 0 {
            return None;
        }
        let (first_dirty_offset, active) = (self.first_dirty_offset(), self.active().base_offset);
        let closed = self.segments.range(..active).map(|(_, segment)| segment);
        let dirty = closed
            .filter(|segment| self.segment_end_offset(segment.base_offset) > first_dirty_offset);
        AgeLookup::for_segments(&self.dir, dirty)
    }

    /// The start of the dirty section. A cleaner checkpoint outside the log's range is ignored.
    fn first_dirty_offset(&self) -> Offset {
        let checkpointed = self.dir.cleaner_offset(&self.topic_partition);
        let valid_range = self.log_start_offset..=self.log_end_offset;
        checkpointed.filter(|offset| valid_range.contains(offset)).unwrap_or(self.log_start_offset)
    }

    fn is_too_young(&self, segment: &Segment, now: Timestamp) -> Result<bool, Error> {
        let lag_ms = self.config.min_compaction_lag_ms;
        Ok(lag_ms > 0 && segment.retention_timestamp(&self.dir)?.0 > now.0.saturating_sub(lag_ms))
    }

    /// Runs all steps of a swap in one blocking call, and removes the originals without delay.
    /// Returns false if [`Log::begin_swap`] returns `None`.
    ///
    /// # Errors
    /// As [`SwapJob::run`].
    pub fn replace_segments(&mut self, cleaned: &CleanedSegment) -> Result<bool, Error> {
        let Some(mut job) = self.begin_swap(cleaned) else { return Ok(false) };
        let result = job.run();
        self.finish_swap(&job);
        result.and_then(|()| job.into_deleted_files().remove()).map(|()| true)
    }

    /// Starts to replace the originals of a cleaned segment. Existing slices of them stay readable.
    /// `None` if the log was truncated meanwhile, the originals were deleted, cleaned or moved, or the log
    /// is no longer compacted.
    #[must_use]
    pub fn begin_swap(&self, cleaned: &CleanedSegment) -> Option<SwapJob> {
        if cleaned.truncation_watch.was_truncated()
            || !self.config.compact
            || !self.has_originals(cleaned)
        {
            return None;
        }
        let CleanedSegment { base_offset, end_offset, size, txn_index, clean_end, .. } = *cleaned;
        let originals = self.segments.range(base_offset..end_offset);
        Some(SwapJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            base_offset,
            size,
            txn_index,
            clean_end,
            originals: originals.map(|(_, segment)| segment.clone()).collect(),
            snapshots: self.snapshots_where(|_, at| base_offset < at && at < end_offset),
            is_swapped: false,
            removed_snapshots: 0,
            files: DeletedFiles::new(&self.dir),
        })
    }

    /// Applies the completed part of a job, whether or not it failed.
    pub fn finish_swap(&mut self, job: &SwapJob) {
        if !job.is_swapped {
            return;
        }
        let mut created = Timestamp::default();
        for original in &job.originals {
            self.segments.remove(&original.base_offset);
            created = original.created;
        }
        let mut segment =
            Segment::closed(&self.dir, &self.path, job.base_offset, job.size, created);
        segment.txn_index.adopt(job.txn_index);
        self.segments.insert(job.base_offset, segment);
        for offset in &job.snapshots[..job.removed_snapshots] {
            self.forget_snapshot(*offset);
        }
        self.dir_changes.changed += 1;
        if let Some(clean_end) = job.clean_end {
            self.dir.set_cleaner_offset(&self.topic_partition, clean_end);
        }
    }

    /// Whether the log still has the segments that `cleaned` was built from. Another cleaner may
    /// have finished first, and merged more segments into a file of the same name.
    fn has_originals(&self, cleaned: &CleanedSegment) -> bool {
        let current = self.segments.range(cleaned.base_offset..cleaned.end_offset);
        let current = current.map(|(_, segment)| segment).filter(|segment| segment.size > 0);
        let originals = cleaned.originals.iter().map(|original| &original.content);
        current.map(|segment| &segment.content).eq(originals)
    }
}
