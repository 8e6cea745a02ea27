//! The log's side of compaction: selecting the cleanable segments, and swapping in a cleaned one.

use protocol::{Offset, Timestamp, bug};

use super::{AgeLookup, Log, SwapJob, swap_job::Part};
use crate::{CleanedSegment, Error, LogToClean, cleaner::SourceSegment, segment::Segment};

/// The closed segments of a compacted log, in bytes. The active segment is never cleaned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanerBacklog {
    /// The segments that have been compacted.
    pub clean_bytes: u64,
    /// The segments that have not, whether or not they may be cleaned yet.
    pub dirty_bytes: u64,
}

impl Log {
    /// The cleaner's remaining work, which is none if the log is not compacted. Needs no disk
    /// access.
    #[must_use]
    pub fn cleaner_backlog(&self) -> CleanerBacklog {
        let mut backlog = CleanerBacklog::default();
        if !self.config.compact {
            return backlog;
        }

        let first_dirty_offset = self.first_dirty_offset();
        for (base_offset, segment) in self.segments.range(..self.active().base_offset) {
            if self.segment_end_offset(*base_offset) > first_dirty_offset {
                backlog.dirty_bytes += segment.size;
            } else {
                backlog.clean_bytes += segment.size;
            }
        }
        backlog
    }

    /// Selects the cleanable segments; `None` if none is dirty, the log is not compacted or has
    /// holes, or a transaction index is not verified.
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
        if !self.config.compact || self.needs_repair() {
            return Ok(None);
        }

        let first_dirty_offset = self.first_dirty_offset();
        let stable_end = if bug!(CompactionAboveHighWatermark) {
            self.log_end_offset
        } else {
            last_stable_offset
        };

        // The selection is a prefix of the log: it ends at the first segment that is not cleanable.
        let closed =
            self.segments.range(..self.active().base_offset).map(|(_, segment)| &**segment);
        let mut segments = Vec::new();
        for segment in closed {
            let end_offset = self.segment_end_offset(segment.base_offset);

            // Only durable segments are cleaned: recovery assumes that the segments it scans were
            // not rewritten.
            let is_durable = segment.is_synced() && segment.indexes_synced;
            if end_offset > stable_end.min(self.recovery_point) || !is_durable {
                break;
            }
            let is_dirty = end_offset > first_dirty_offset;
            if is_dirty && self.is_too_young(segment, now)? {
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

        // The cleaner drops aborted records, so it must be able to rely on the transaction indexes.
        let aborted = self.locate_aborted(&(self.first_base_offset()..end_offset));
        if !aborted.is_verified() {
            return Ok(None);
        }

        Ok(Some(LogToClean {
            dir: self.dir.clone(),
            path: self.path.clone(),
            config: self.config().clone(),
            now,
            first_dirty_offset,
            segments: segments.into(),
            aborted,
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

        let first_dirty_offset = self.first_dirty_offset();
        let active = self.active().base_offset;
        let closed = self.segments.range(..active).map(|(_, segment)| &**segment);
        let dirty = closed
            .filter(|segment| self.segment_end_offset(segment.base_offset) > first_dirty_offset);
        AgeLookup::for_segments(&self.dir, dirty)
    }

    /// The end of the part of the log that compaction has changed; 0 if there is none. Replicas may
    /// differ below it.
    #[must_use]
    pub fn cleaned_end(&self) -> Offset {
        let checkpointed = self.dir.cleaner_offset(&self.topic_partition);
        let cleaned = checkpointed.filter(|offset| *offset <= self.log_end_offset);
        cleaned.unwrap_or_default().max(self.tombstones_removed_before)
    }

    /// The offset after the last tombstone or transaction marker that compaction has removed, in
    /// this log or in the one that it was copied from. A replica whose log ends below it may have
    /// missed one.
    #[must_use]
    pub fn tombstones_removed_before(&self) -> Offset {
        self.tombstones_removed_before
    }

    /// Takes over [`Log::tombstones_removed_before`] from the replica whose records are copied.
    pub fn inherit_tombstones_removed_before(&mut self, offset: Offset) {
        if offset > self.tombstones_removed_before {
            self.tombstones_removed_before = offset;
            self.checksum_changes.changed += 1;
        }
    }

    /// The start of the dirty section. A cleaner checkpoint outside the log's range is ignored.
    fn first_dirty_offset(&self) -> Offset {
        let checkpointed = self.dir.cleaner_offset(&self.topic_partition);
        let valid_range = self.log_start_offset..=self.log_end_offset;
        checkpointed.filter(|offset| valid_range.contains(offset)).unwrap_or(self.log_start_offset)
    }

    /// Whether the segment is younger than `min.compaction.lag.ms`.
    fn is_too_young(&self, segment: &Segment, now: Timestamp) -> Result<bool, Error> {
        let lag_ms = self.config.min_compaction_lag_ms;
        Ok(lag_ms > 0 && self.age_of(segment)?.0 > now.0.saturating_sub(lag_ms))
    }

    /// Runs all steps of a swap in one blocking call, and removes the originals without delay.
    /// Returns false if [`Log::begin_swap`] returns `None`.
    ///
    /// # Errors
    /// As [`SwapJob::run`].
    pub fn replace_segments(&mut self, cleaned: &CleanedSegment) -> Result<bool, Error> {
        let Some(mut job) = self.begin_swap(cleaned) else { return Ok(false) };

        // Even a failed job may have changes that the log has to take over.
        let result = job.run();
        self.finish_swap(&job);
        result?;

        job.into_deleted_files().remove()?;
        Ok(true)
    }

    /// Starts to replace the originals of a cleaned segment. Existing slices of them stay readable.
    /// `None` if the log was truncated meanwhile, the originals were deleted, cleaned or moved, or
    /// the log is damaged or no longer compacted.
    #[must_use]
    pub fn begin_swap(&self, cleaned: &CleanedSegment) -> Option<SwapJob> {
        if cleaned.truncation_watch.was_truncated()
            || !self.config.compact
            || self.needs_repair()
            || !self.has_originals(cleaned)
        {
            return None;
        }

        let CleanedSegment { base_offset, end_offset, size, clean_end, .. } = *cleaned;
        let part = Part { base_offset, size, txn_index: cleaned.txn_index.clone() };
        let swap =
            self.swap_job(vec![part], base_offset..end_offset, cleaned.tombstones_removed_before);
        Some(SwapJob { clean_end, ..swap })
    }

    /// Whether the log still has the segments that `cleaned` was built from. Another cleaner may
    /// have finished first, and merged more segments into a file of the same name.
    fn has_originals(&self, cleaned: &CleanedSegment) -> bool {
        let current = self.segments.range(cleaned.base_offset..cleaned.end_offset);
        let current = current.map(|(_, segment)| &**segment).filter(|segment| segment.size > 0);
        let originals = cleaned.originals.iter().map(|original| &original.content);
        current.map(|segment| &segment.content).eq(originals)
    }
}
