//! Retention: deleting the oldest segments by age, by size, or because they precede the log start offset.
//!
//! The log start offset moves first, under the lock, so that no new reader finds the segments. Then
//! [`DeletionJob::run`] renames their files, while appends, rolls and reads continue. The segments that a
//! lowered retention has removed go to the trash.

use std::{path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp, bug, limit, variation::Limit};

use super::{AgeLookup, Log, StartJob, StartReason, sync::sync_unless_missing};
use crate::{
    DeletedFiles, Error, LogDir, ProducerState,
    checksums::Checksums,
    segment::Segment,
    segment_file::SegmentFile,
    trash::{GrowingEntry, Removed},
};

/// The maximum number of segments per deletion job. Each costs a directory sync, which delays the
/// log's own syncs.
const DELETED_AT_ONCE_MAX: Limit = limit!(8, 1..=2);

/// The closed segments that exceed retention.
#[derive(Clone, Copy, Debug)]
pub struct ExpiredSegments {
    /// Their number, counted from the oldest segment.
    pub count: usize,
    /// The log start offset without them.
    pub log_start_offset: Offset,
}

/// The deletion of the oldest segments. No sync, swap, truncation or other deletion of the log may
/// overlap with it.
#[derive(Debug)]
#[must_use = "nothing is deleted before this is run and passed to `Log::finish_deletion`"]
pub struct DeletionJob {
    dir: Arc<LogDir>,
    path: PathBuf,
    /// Oldest first.
    segments: Vec<Segment>,
    /// Those of them that go to the trash.
    removed: Option<Removed>,
    /// The producer snapshots that were unsynced when the job began.
    snapshots: Vec<Arc<SegmentFile>>,
    /// Stores the log start offset; `None` if it is already stored.
    start: Option<StartJob>,
    checksums: Checksums,
    /// False if the disk had no space for the checksums.
    has_written_checksums: bool,
    /// The number of segments whose `.log` file is already renamed.
    deleted: usize,
    is_complete: bool,
    files: DeletedFiles,
}

impl DeletionJob {
    /// Renames the segments' files to `.deleted` or into the trash, durably. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. Some of the segments may be deleted.
    pub fn run(&mut self) -> Result<(), Error> {
        self.dir.before_write()?;

        // Sync the snapshots first: they will be the only source of the deleted batches' producer
        // state.
        for snapshot in &self.snapshots {
            snapshot.sync()?;
        }

        // After a crash, only the checksums show that the segments below the new start are to be kept.
        if self.removed.is_some() {
            self.has_written_checksums = self.checksums.write(&self.dir, &self.path)?;
            self.dir.sync_dir(&self.path)?;
        }

        // With the former log start offset, the deleted segments would count as lost after a crash.
        if let Some(start) = &self.start {
            let spare = self.segments[0].time_index.file().path();
            start.run_with(Some(spare))?;
        }
        if !self.has_written_checksums {
            self.has_written_checksums = self.checksums.write(&self.dir, &self.path)?;
        }

        let entry = match &self.removed {
            Some(removed) => GrowingEntry::open(&self.dir, removed)?,
            None => None,
        };
        match entry {
            Some(entry) => self.rename_into(entry)?,
            None => self.rename()?,
        }
        self.is_complete = true;
        Ok(())
    }

    /// Like [`DeletionJob::rename`], and moves the `.log` files that the entry lacks into it.
    fn rename_into(&mut self, entry: GrowingEntry) -> Result<(), Error> {
        for segment in self.segments.iter().filter(|segment| !segment.is_synced()) {
            sync_unless_missing(&segment.log)?;
        }

        self.files.keep_logs_if_possible(entry.path(), entry.missing());
        let renamed = self.rename();

        let first_left = self.segments.get(self.deleted);
        let end = first_left.map_or(Offset(i64::MAX), |segment| segment.base_offset);
        let finished = entry.finish(end, self.files.kept_bytes());
        renamed.and(finished)
    }

    fn rename(&mut self) -> Result<(), Error> {
        for (index, segment) in self.segments.iter().enumerate() {
            // Sync before each deletion, so that a newer segment is never lost while an older one
            // survives. A power loss could otherwise leave a hole in the log, or lose its end
            // offset.
            self.dir.sync_dir(&self.path)?;

            self.files.track_readers(segment);
            for path in segment.paths() {
                // If a power loss brought the `.log` file back without its transaction index, its
                // aborted records would pass as committed.
                let is_txn_index = path == segment.txn_index.file().path();
                if is_txn_index && segment.txn_index.written().is_some() {
                    self.dir.sync_dir(&self.path)?;
                }
                self.files.rename(&path)?;
                self.deleted = index + 1;
            }
        }

        self.dir.sync_dir(&self.path)
    }

    /// Whether some of the segments go to the trash.
    #[must_use]
    pub fn uses_trash(&self) -> bool {
        self.removed.is_some()
    }

    /// Closes the segments, and returns their renamed files. Call it outside the lock.
    pub fn into_deleted_files(self) -> DeletedFiles {
        self.files
    }
}

impl Log {
    /// Deletes the segments that exceed retention, oldest first, and none that extends above the
    /// last stable offset. If all records expire, the active segment is rolled first, with the producer
    /// state from `producers`. Returns the number of segments deleted; more may still be eligible.
    ///
    /// This runs all steps of retention in one blocking call, and removes the files without delay.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn delete_old_segments<P: ProducerState>(
        &mut self,
        now: Timestamp,
        last_stable_offset: Offset,
        producers: impl FnOnce() -> P,
    ) -> Result<usize, Error> {
        let is_all_deletable = self.is_all_deletable(now, last_stable_offset)?;
        let rolled = if is_all_deletable { self.roll(now, producers()) } else { Ok(()) };

        // If the roll found the disk full, deleting the other segments frees space for it.
        let Some(mut job) = self.begin_deletion(now, last_stable_offset)? else {
            return rolled.map(|()| 0);
        };

        // A failed job may have deleted some segments, so apply it before reporting its error.
        let deleted = job.run();
        let count = self.finish_deletion(&job);
        let removed = job.into_deleted_files().remove();
        deleted?;
        removed?;

        self.sync_dir_entries()?;
        Ok(count)
    }

    /// The lookup to run so that [`Log::is_all_deletable`] and [`Log::begin_deletion`] need no disk
    /// access; `None` if all ages are cached.
    #[must_use]
    pub fn age_lookup_for_retention(&self) -> Option<AgeLookup> {
        if self.config.retention_ms.is_none() || !self.applies_retention() {
            return None;
        }

        let oldest = self.all_segments().take(DELETED_AT_ONCE_MAX.get());
        let active = self.active_base();
        let candidates = oldest.filter(|segment| {
            let is_empty_active = segment.size == 0 && segment.base_offset == active;
            !is_empty_active && !self.has_holes_in(segment.base_offset)
        });
        AgeLookup::for_segments(&self.dir, candidates)
    }

    /// Whether retention deletes even the active segment, which has to be rolled first.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn is_all_deletable(
        &self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<bool, Error> {
        Ok(self.deletable_segments(now, last_stable_offset)? == self.segments.len())
    }

    /// Moves the log start offset past the closed segments that exceed retention, and returns the
    /// job that deletes them. If there are none, it closes the files of segments that were not read
    /// since the last such call.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn begin_deletion(
        &mut self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<Option<DeletionJob>, Error> {
        let expired = self.expired_segments(now, last_stable_offset)?;
        self.advance_log_start_offset(expired.log_start_offset, StartReason::Retention)?;
        Ok(self.begin_deletion_of(expired.count, now))
    }

    /// Finds the closed segments that exceed retention.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn expired_segments(
        &self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<ExpiredSegments, Error> {
        let closed_count = self.segments.len() - 1;
        let count = self.deletable_segments(now, last_stable_offset)?.min(closed_count);

        let first_kept = if count > 0 { self.segment_base_offsets().nth(count) } else { None };
        let log_start_offset =
            first_kept.unwrap_or_default().clamp(self.log_start_offset, self.log_end_offset);
        Ok(ExpiredSegments { count, log_start_offset })
    }

    /// Like [`Log::begin_deletion`], for those of the first `count` segments that the log start
    /// offset has passed. Those that go to the trash expire from `now`.
    pub fn begin_deletion_of(&mut self, count: usize, now: Timestamp) -> Option<DeletionJob> {
        let passed = self.all_segments().take_while(|segment| {
            let end = self.segment_end_offset(segment.base_offset).min(self.log_end_offset);
            end <= self.log_start_offset
        });
        let segments: Vec<Segment> = passed.take(count).cloned().collect();
        if segments.is_empty() {
            self.close_idle_files();
            return None;
        }

        Some(DeletionJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            removed: self.removed_by_lowered_retention(&segments, now),
            segments,
            snapshots: self.snapshots_unsynced.clone(),
            start: self.begin_storing_start(),
            checksums: self.known_checksums(),
            has_written_checksums: false,
            deleted: 0,
            is_complete: false,
            files: DeletedFiles::new(&self.dir),
        })
    }

    /// Drops the segments that a job has deleted, whether or not it failed. Returns how many. The
    /// others precede the log start offset, so the next job takes them.
    pub fn finish_deletion(&mut self, job: &DeletionJob) -> usize {
        for segment in &job.segments[..job.deleted] {
            self.segments.remove(&segment.base_offset);
            self.forget_snapshot(segment.base_offset);
        }
        self.forget_damage(|_| false);
        self.restrict_retention_record();

        // Leave the checksums to the next sync if the job could not write them.
        if job.has_written_checksums {
            self.retention_record_stored(&job.checksums);
        } else {
            self.checksum_changes.changed += 1;
        }
        self.schedule_postponed_checksums();

        if job.is_complete {
            if let Some(start) = &job.start {
                self.finish_storing_start(start);
            }
            self.mark_snapshots_synced(&job.snapshots);
        }

        // Also covers the removal of the renamed files, if that comes before the next sync.
        self.dir_changes.changed += 1;
        job.deleted
    }

    /// Advances the log start offset, for DeleteRecords or to match the leader's. Retention later
    /// deletes the segments below it.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] if `offset` is above the log end offset;
    /// [`Error::LogDirOffline`].
    pub fn advance_log_start_offset(
        &mut self,
        offset: Offset,
        reason: StartReason,
    ) -> Result<(), Error> {
        let log_start_offset = self.log_start_offset;
        let log_end_offset = self.log_end_offset;
        if offset > log_end_offset {
            return Err(Error::OffsetOutOfRange { offset, log_start_offset, log_end_offset });
        }

        if offset > log_start_offset {
            self.dir.before_write()?;

            // The former reason is about to be replaced.
            self.exclude_from_trash(self.deleted_before());
            match reason {
                StartReason::Retention | StartReason::MirrorSource
                    if self.is_retention_lowered() =>
                {
                    self.keep_in_trash(log_start_offset..offset);
                }
                StartReason::DeleteRecords => self.exclude_from_trash(offset),
                _ => {}
            }

            self.start_reason = reason;
            self.update_log_start_offset(offset);
        }
        Ok(())
    }

    fn update_log_start_offset(&mut self, offset: Offset) {
        self.log_start_offset = offset;
        self.dir.set_log_start_offset(&self.topic_partition, offset);
        self.epochs.truncate_from_start(offset);
        self.forget_damage(|_| false);
    }

    /// The number of oldest segments to delete, by Kafka's three rules: `retention.ms`,
    /// `retention.bytes` and the log start offset.
    fn deletable_segments(
        &self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<usize, Error> {
        self.dir.ensure_online()?;
        let mut excess_bytes = match self.config.retention_bytes {
            Some(retention_bytes) if self.applies_retention() => {
                self.size_in_bytes().saturating_sub(retention_bytes)
            }
            _ => 0,
        };

        let mut count = 0;
        for segment in self.all_segments().take(DELETED_AT_ONCE_MAX.get()) {
            let end = self.segment_end_offset(segment.base_offset);
            let is_active = end == self.log_end_offset && segment.base_offset == self.active_base();

            // No rule deletes records that are uncommitted, or that follow an open transaction.
            let is_unstable = end > last_stable_offset && !bug!(RetentionAboveHighWatermark);
            if is_unstable || (is_active && segment.size == 0) {
                break;
            }

            let is_expired = self.is_expired(segment, now)?;
            let is_excess = segment.size > 0 && segment.size <= excess_bytes;
            // Unlike in Kafka, this includes the active segment, so that DeleteRecords frees a full disk.
            let is_local_start = !self.config.is_tiered && !self.follows_start;
            let is_before_start = end <= self.log_start_offset
                && !(is_active && is_local_start && bug!(DeleteRecordsKeepsActiveSegment));
            if !(is_expired || is_excess || is_before_start) {
                break;
            }

            // Every deleted segment counts towards `retention.bytes`, whichever rule selected it.
            excess_bytes = excess_bytes.saturating_sub(segment.size);
            count += 1;
        }
        Ok(count)
    }

    fn is_expired(&self, segment: &Segment, now: Timestamp) -> Result<bool, Error> {
        let Some(retention_ms) = self.config.retention_ms else { return Ok(false) };
        if !self.applies_retention() {
            return Ok(false);
        }

        let latest = if self.has_holes_in(segment.base_offset) {
            self.age_of_damaged(segment)?.max(self.arrival_of_segment(segment))
        } else {
            self.age_of(segment)?
        };
        let latest = self.config.restored_at.map_or(latest, |restored_at| restored_at.max(latest));
        Ok(now.0.saturating_sub(latest.0) > retention_ms)
    }

    /// The retention timestamp of a segment with holes. The lost records may have been its newest, so
    /// its own largest timestamp could expire it too early.
    fn age_of_damaged(&self, segment: &Segment) -> Result<Timestamp, Error> {
        // The next intact segment stands in for it.
        let mut later = self.segments.range(segment.base_offset..).map(|(_, later)| later);
        let next_intact =
            later.find(|later| later.size > 0 && !self.has_holes_in(later.base_offset));
        if let Some(intact) = next_intact
            && intact.has_cached_retention_timestamp()
        {
            return intact.retention_timestamp(&self.dir);
        }

        // The lost records were written before a later segment was created or opened.
        let written_by = next_intact.map_or_else(|| self.active().created, |intact| intact.created);
        let readable_max =
            segment.cached_max_timestamp().map(|max| max.timestamp).unwrap_or_default();
        Ok(readable_max.max(written_by))
    }

    /// Leaves retention to another replica: only the segments below the log start offset are deleted.
    pub fn set_follows_start(&mut self, follows: bool) {
        self.follows_start = follows;
    }

    fn applies_retention(&self) -> bool {
        self.config.delete && !self.config.is_tiered && !self.follows_start
    }

    fn active_base(&self) -> Offset {
        self.active().base_offset
    }

    fn close_idle_files(&mut self) {
        self.active().expire_verification();
        let active = self.active_base();
        for (_, segment) in self.segments.range_mut(..active) {
            segment.close_idle_files();
        }
    }
}
