//! Flushing the log and advancing the recovery point. Of the three steps, only [`SyncJob::run`]
//! blocks, and it needs no lock.

use std::{
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
};

use protocol::{Offset, bug};

use super::{ChecksumJob, Log, journaling::MarkerChanges};
use crate::{
    Error, LogDir, ProducerState,
    disk::replace_file_unsynced,
    leader_epoch_cache::{self, LeaderEpochCache},
    segment_file::SegmentFile,
    txn_index::TxnIndexWrite,
};

/// The files that were unsynced when [`Log::begin_sync`] was called.
#[derive(Debug)]
#[must_use = "nothing is synced before this is run and passed to `Log::finish_sync`"]
pub struct SyncJob {
    dir: Arc<LogDir>,
    path: PathBuf,
    /// The `.log` files without known damage.
    logs: Vec<Arc<SegmentFile>>,
    /// The files that a repair or a check replaces if they are missing.
    files: Vec<Arc<SegmentFile>>,
    segments: Vec<SyncedSegment>,
    snapshots: Vec<Arc<SegmentFile>>,
    /// The count of directory changes that the job syncs; `None` if all were synced.
    dir_changes: Option<u64>,
    /// The leader epoch cache, if it differs from its checkpoint.
    epochs: Option<LeaderEpochCache>,
    checksums: Option<ChecksumJob>,
    markers: MarkerChanges,
    /// The log end offset when the job began, which becomes the recovery point.
    end: Offset,
    truncation_count: u64,
    is_first_after_recovery: bool,
}

/// The part of a segment that the job makes durable.
#[derive(Debug)]
struct SyncedSegment {
    base_offset: Offset,
    size: u64,
    indexes: bool,
    aborted: Option<TxnIndexWrite>,
}

impl SyncJob {
    /// Syncs the files. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. A failed sync takes the log directory offline, and
    /// is never retried.
    pub fn run(&self) -> Result<(), Error> {
        if self.is_first_after_recovery && bug!(RecoveryPointAheadOfSync) {
            return Ok(());
        }

        for file in &self.logs {
            file.sync()?;
        }
        for file in self.files.iter().chain(&self.snapshots) {
            sync_unless_missing(file)?;
        }

        // Recovery rebuilds only the aborted transactions and the epochs above the recovery point, so
        // both must be written before the recovery point advances.
        let mut has_new_file = self.epochs.is_some();
        for write in self.segments.iter().filter_map(|segment| segment.aborted.as_ref()) {
            write.run()?;
            has_new_file |= write.creates_file();
        }
        if let Some(epochs) = &self.epochs {
            let path = self.path.join(leader_epoch_cache::FILE_NAME);
            let text = epochs.format();
            let replaced = replace_file_unsynced(self.dir.disk(), &path, text.as_bytes());
            self.dir.check(&path, replaced)?;
        }

        if let Some(checksums) = &self.checksums {
            checksums.run()?;
        }
        self.markers.run(&self.dir, &self.path)?;
        has_new_file |= !self.markers.is_empty();

        // One sync of the directory covers all files that were created, renamed or removed.
        if self.dir_changes.is_some() || has_new_file || self.checksums.is_some() {
            self.dir.sync_dir(&self.path)?;
        }
        Ok(())
    }
}

/// Syncs a file that may be missing, because a repair, a check or a truncation will replace it.
pub(super) fn sync_unless_missing(file: &SegmentFile) -> Result<(), Error> {
    match file.sync() {
        Err(error) if error.is_not_found() => Ok(()),
        synced => synced,
    }
}

impl Log {
    /// Collects the unsynced files into a job; `None` if everything is durable.
    pub fn begin_sync(&mut self) -> Option<SyncJob> {
        let mut logs = Vec::new();
        let mut files = Vec::new();
        let mut segments = Vec::new();
        let active = self.active().base_offset;
        for (&base_offset, segment) in self.segments.range(self.first_unsynced()..) {
            // The active segment's offset and time indexes are incomplete until it is closed.
            let indexes = base_offset != active && !segment.indexes_synced;
            let aborted = segment.txn_index.begin_write();
            if !segment.is_synced() || indexes || aborted.is_some() {
                let list = if self.has_holes_in(base_offset) { &mut files } else { &mut logs };
                list.push(Arc::clone(&segment.log));
                segments.push(SyncedSegment { base_offset, size: segment.size, indexes, aborted });
            }

            // Recovery may have truncated the active segment's indexes.
            if indexes || self.needs_recovery_sync {
                files.extend(segment.written_indexes().cloned());
            }
        }

        let has_dir_changes = self.dir_changes.changed != self.dir_changes.synced;
        let dir_changes = has_dir_changes.then_some(self.dir_changes.changed);
        let markers = self.begin_marker_changes();
        let is_durable = logs.is_empty()
            && markers.is_empty()
            && files.is_empty()
            && !has_dir_changes
            && self.snapshots_unsynced.is_empty()
            && !self.has_unwritten_checksums()
            && self.recovery_point == self.log_end_offset;
        if is_durable {
            return None;
        }

        let mut epochs = None;
        if self.checkpointed_epochs.as_ref() != Some(&self.epochs) {
            // The checkpoint's content is unknown until `finish_sync`.
            self.checkpointed_epochs = None;
            epochs = Some(self.epochs.clone());
        }

        // `partition.checksums` has the CRC of the leader epoch checkpoint, so it changes with it.
        let writes_checksums = epochs.is_some() || self.has_unwritten_checksums();
        let checksums = writes_checksums.then(|| self.checksum_job(Some(&self.epochs)));

        Some(SyncJob {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            logs,
            files,
            segments,
            snapshots: self.snapshots_unsynced.clone(),
            dir_changes,
            epochs,
            checksums,
            markers,
            end: self.log_end_offset,
            truncation_count: self.truncation_count.load(Ordering::Relaxed),
            is_first_after_recovery: self.needs_recovery_sync,
        })
    }

    /// The base offset of the first unsynced segment, or of the active one. Closed segments become
    /// durable in the order in which they were rolled.
    fn first_unsynced(&self) -> Offset {
        let active = self.active().base_offset;
        let closed = self.segments.range(..active).rev();
        let unsynced =
            closed.take_while(|(_, segment)| !(segment.indexes_synced && segment.is_synced()));
        unsynced.last().map_or(active, |(base_offset, _)| *base_offset)
    }

    /// Applies a completed job and advances the recovery point. Ignores a job that began before a
    /// truncation.
    pub fn finish_sync(&mut self, job: SyncJob) {
        if job.truncation_count != self.truncation_count.load(Ordering::Relaxed) {
            return;
        }
        self.needs_recovery_sync = false;

        for synced in &job.segments {
            if let Some(segment) = self.segments.get_mut_keeping_size(synced.base_offset) {
                // A segment that was cleaned meanwhile is durable, and smaller.
                let size = synced.size.min(segment.size);
                segment.synced_size = segment.synced_size.max(Some(size));
                segment.indexes_synced |= synced.indexes;
                if let Some(write) = &synced.aborted {
                    segment.txn_index.finish_write(write);
                }
            }
        }

        self.mark_snapshots_synced(&job.snapshots);
        if let Some(changed) = job.dir_changes {
            self.dir_changes.synced = self.dir_changes.synced.max(changed);
        }
        if let Some(checksums) = &job.checksums {
            self.finish_checksums(checksums);
        }
        if let Some(epochs) = job.epochs {
            self.checkpointed_epochs = Some(epochs);
        }

        if job.end > self.recovery_point {
            self.recovery_point = job.end;
            self.checkpoint_recovery_point();
        }
        self.finish_marker_changes(&job.markers);
    }

    /// Records that a job has synced these producer snapshots. Those written since remain unsynced.
    pub(super) fn mark_snapshots_synced(&mut self, synced: &[Arc<SegmentFile>]) {
        self.snapshots_unsynced.retain(|file| !synced.iter().any(|other| Arc::ptr_eq(other, file)));
    }

    /// Passes the recovery point to the log directory's checkpoint. It stops at the first undecided
    /// hole, so that the next recovery finds that hole again.
    pub(super) fn checkpoint_recovery_point(&self) {
        let end = self.undecided_from().unwrap_or(self.recovery_point);
        self.dir.set_recovery_point(&self.topic_partition, self.recovery_point.min(end));
    }

    /// Closes the log: writes and syncs everything, so that reopening it needs no recovery.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn close(&mut self, producers: &dyn ProducerState) -> Result<(), Error> {
        self.dir.ensure_online()?;
        self.try_store_start()?;
        self.sync_journaled_epochs()?;
        self.end_run();
        self.schedule_postponed_checksums();
        self.schedule_retention_record();
        // Opening the log drops such epochs anyway, so they need no checkpoint write.
        self.drop_epochs_without_records();

        // A log that has not changed since it was last closed needs no write.
        let is_empty = self.size_in_bytes() == 0;
        let has_indexes = self.active().indexes_synced || self.active().size == 0;
        let has_snapshot = is_empty || self.snapshots.contains(&self.log_end_offset);
        let has_epochs = self.checkpointed_epochs.as_ref() == Some(&self.epochs);
        if has_indexes && has_snapshot && has_epochs && self.begin_sync().is_none() {
            return Ok(());
        }

        // Do all writes before the first sync, to spend less time waiting for the device.
        self.dir.before_write()?;
        if !has_indexes {
            self.active_mut().finish_indexes()?;
        }
        self.write_snapshot(producers)?;
        self.checksum_changes.changed += 1;

        if !has_indexes {
            self.active_mut().sync_indexes()?;
        }
        if let Some(job) = self.begin_sync() {
            job.run()?;
            self.finish_sync(job);
        }
        assert_eq!(self.recovery_point, self.log_end_offset, "a closed log must be fully synced");
        Ok(())
    }
}
