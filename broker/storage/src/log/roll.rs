//! Rolling: preparing the active segment for an append, by creating its files, by syncing them after
//! recovery, by recording a new leader epoch, or by closing it and starting the next one. Of the
//! three steps, only [`RollJob::run`] blocks, and it needs no lock.
//!
//! Nothing may be appended or truncated between the first step and the last: the producer snapshot
//! and the new segment are named by the log end offset. Reads, syncs, retention and compaction
//! continue.

use std::{path::PathBuf, sync::Arc};

use protocol::{Offset, Timestamp, TopicPartition, records::BatchHeader, sometimes};

use super::{Job, Log, recovery_sync, write_snapshot_file};
use crate::{
    Error, LogDir, ProducerState,
    offset_index::fits_relative_offset,
    recent_epochs::{RecentEpochs, RecentEpochsUpdate},
    segment::{SNAPSHOT, Segment, file_name},
    segment_file::SegmentFile,
};

/// The blocking I/O that must precede an append.
#[derive(Debug)]
#[must_use = "the log accepts no append until this is passed to `Log::finish_roll`"]
pub struct RollJob {
    dir: Arc<LogDir>,
    /// A copy of the active segment.
    active: Segment,
    /// The partition directory of a recovered log that still needs its first sync. The job clears
    /// it after that sync.
    unsynced_path: Option<PathBuf>,
    /// Set if the batches start a leader epoch.
    epochs_update: Option<RecentEpochsUpdate>,
    /// The result of that update, once the job has run it.
    recent_epochs: Option<RecentEpochs>,
    /// `None` if the active segment stays.
    roll: Option<Roll>,
}

/// The plan and progress of a roll.
#[derive(Debug)]
struct Roll {
    path: PathBuf,
    topic_partition: TopicPartition,
    has_unsynced_dir_changes: bool,
    log_end_offset: Offset,
    /// `None` if a hole has left the producer state incomplete. A snapshot would make that permanent.
    producers: Option<Box<dyn ProducerState>>,
    obsolete_snapshots: Vec<Offset>,
    /// The new active segment. The roll takes effect only if its files were created.
    next: Segment,
    /// The producer snapshot, once the job has written it.
    snapshot: Option<Arc<SegmentFile>>,
    /// The snapshots that the job has removed so far.
    removed_snapshots: Vec<Offset>,
}

/// The work that an append has to wait for.
#[derive(Clone, Copy, Debug)]
enum AppendPrerequisite {
    /// The active segment lacks its files or the sync after recovery, or a leader epoch starts.
    PrepareActive,
    /// A new segment must start at this base offset.
    RollTo(Offset),
}

impl RollJob {
    /// Does the I/O. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. The log keeps its records.
    pub fn run(&mut self) -> Result<(), Error> {
        let Self { dir, active, unsynced_path, epochs_update, recent_epochs, roll } = self;
        dir.before_write()?;
        if let Some(path) = unsynced_path {
            recovery_sync::run(dir, path, active)?;
            *unsynced_path = None;
        }

        if let Some(update) = epochs_update.take() {
            update.run(dir)?;
            *recent_epochs = Some(update.next);
        }

        let Some(roll) = roll else { return active.create_files() };

        if active.size > 0 {
            // Recovery uses the checkpoint's entry to tell this broker's logs from copied ones.
            dir.ensure_recovery_point(&roll.topic_partition)?;
            active.finish_indexes()?;
        }

        // Sync the older segments' directory entries first. If a power loss kept only the new
        // segment, recovery would treat the older ones as deleted. They are usually durable by now.
        if roll.has_unsynced_dir_changes {
            dir.sync_dir(&roll.path)?;
        }

        let snapshot_path = |offset| roll.path.join(file_name(offset, SNAPSHOT));
        if let Some(producers) = &roll.producers {
            let path = snapshot_path(roll.log_end_offset);
            roll.snapshot = Some(write_snapshot_file(dir, path, &**producers)?);
        }
        for offset in &roll.obsolete_snapshots {
            dir.remove_if_exists(&snapshot_path(*offset))?;
            roll.removed_snapshots.push(*offset);
        }

        // Create the files now: if all older segments are deleted before the next append, the empty
        // file's name is the only record of the log end offset.
        roll.next.create_files()?;

        // An empty segment is replaced instead of closed.
        if active.size == 0 {
            for path in active.paths() {
                dir.remove_if_exists(&path)?;
            }
            roll.removed_snapshots.push(active.base_offset);
        }
        Ok(())
    }
}

impl Log {
    /// Whether appending these batches takes only a page-cache write. If not, the caller runs
    /// [`Log::begin_roll_for`], or waits for the roll that is in progress.
    #[must_use]
    pub fn can_append(&self, headers: &[BatchHeader], now: Timestamp) -> bool {
        self.job.is_none() && self.append_prerequisite(headers, now).is_none()
    }

    /// Starts the work that must precede the append of these batches; `None` if there is none.
    /// `producers` returns the producer state before them, and is called only for a new segment.
    ///
    /// # Panics
    /// If a roll is in progress.
    pub fn begin_roll_for<P: ProducerState>(
        &mut self,
        headers: &[BatchHeader],
        now: Timestamp,
        producers: impl FnOnce() -> P,
    ) -> Option<RollJob> {
        let roll = match self.append_prerequisite(headers, now)? {
            AppendPrerequisite::PrepareActive => None,
            AppendPrerequisite::RollTo(base_offset) => {
                Some(self.plan_roll(base_offset, now, Box::new(producers())))
            }
        };
        let epochs_update = self.recent_epochs_update_for(headers);
        Some(RollJob { epochs_update, ..self.roll_job(roll) })
    }

    /// Starts a roll at the log end offset; `None` if the active segment is empty.
    ///
    /// # Panics
    /// If a roll is in progress.
    pub fn begin_roll(&mut self, now: Timestamp, producers: impl ProducerState) -> Option<RollJob> {
        if self.active().size == 0 {
            return None;
        }
        let roll = self.plan_roll(self.log_end_offset, now, Box::new(producers));
        Some(self.roll_job(Some(roll)))
    }

    /// Applies the completed part of a job, whether or not it failed.
    pub fn finish_roll(&mut self, job: RollJob) {
        self.job = None;
        if job.unsynced_path.is_none() {
            self.needs_recovery_sync = false;
        }
        if job.recent_epochs.is_some() {
            self.recent_epochs = job.recent_epochs;
        }
        self.dir_changes.changed += 1;
        self.active_mut().adopt_files(job.active);
        let Some(roll) = job.roll else { return };

        if let Some(snapshot) = roll.snapshot {
            self.snapshots.insert(roll.log_end_offset);
            self.snapshots_unsynced.push(snapshot);
        }
        for offset in roll.removed_snapshots {
            self.forget_snapshot(offset);
        }

        // If the job failed before it created the new segment, the old one stays active.
        if !roll.next.has_files {
            return;
        }

        self.end_run();
        self.snapshots_pruned_before = roll.log_end_offset;
        self.schedule_checksums_for_roll(roll.next.base_offset);
        if self.active().size == 0 {
            self.segments.pop_last();
        }
        self.segments.push(roll.next);

        // The new segment's transaction index will be built from the producer state, so it is only
        // as reliable as that state.
        self.active_mut().txn_index.is_verified = !self.has_incomplete_producer_state();
        if !self.damage.transactions().indexed.is_empty() {
            let active = self.active().base_offset;
            self.damage.transactions_mut().indexed.insert(active);
        }
    }

    /// Closes the active segment and starts another one at the log end offset. Does nothing when
    /// the active one is empty. Blocks.
    ///
    /// # Errors
    /// As [`RollJob::run`].
    pub fn roll(&mut self, now: Timestamp, producers: impl ProducerState) -> Result<(), Error> {
        let Some(job) = self.begin_roll(now, producers) else { return Ok(()) };
        self.run_roll(job)
    }

    pub(super) fn run_roll(&mut self, mut job: RollJob) -> Result<(), Error> {
        let result = job.run();
        self.finish_roll(job);
        result
    }

    fn append_prerequisite(
        &self,
        headers: &[BatchHeader],
        now: Timestamp,
    ) -> Option<AppendPrerequisite> {
        let first = headers.first()?;
        let last = headers.last()?;
        let active = self.active();
        let len = headers.iter().map(BatchHeader::size_in_bytes).sum();

        // An empty segment may start beyond the log end offset, if the fetched batches that it was
        // rolled for were never appended.
        let precedes_active = first.base_offset < active.base_offset;
        if precedes_active || active.should_roll(len, headers, &self.config, now) {
            // In a compacted log, a fetched batch may be too far from the log end offset for the index.
            let fits = fits_relative_offset(self.log_end_offset, last.last_offset());
            let base_offset = if fits { self.log_end_offset } else { first.base_offset };
            if base_offset != active.base_offset {
                return Some(AppendPrerequisite::RollTo(base_offset));
            }
        }

        if !active.has_files || self.needs_recovery_sync || self.lacks_recent_epoch_of(last) {
            return Some(AppendPrerequisite::PrepareActive);
        }
        None
    }

    fn plan_roll(
        &self,
        base_offset: Offset,
        now: Timestamp,
        producers: Box<dyn ProducerState>,
    ) -> Roll {
        sometimes!("a segment rolls");
        sometimes!("a segment rolls during a transaction", !producers.open_entries().is_empty());

        let is_obsolete = |offset: &Offset| self.is_snapshot_obsolete(*offset);
        Roll {
            path: self.path.clone(),
            topic_partition: self.topic_partition.clone(),
            has_unsynced_dir_changes: self.dir_changes.changed != self.dir_changes.synced,
            log_end_offset: self.log_end_offset,
            producers: (!self.has_incomplete_producer_state()).then_some(producers),
            obsolete_snapshots: self.unpruned_snapshots().filter(is_obsolete).collect(),
            next: Segment::new(&self.dir, &self.path, base_offset, now),
            snapshot: None,
            removed_snapshots: Vec::new(),
        }
    }

    /// The producer snapshots that may have become obsolete since the last roll.
    pub(super) fn unpruned_snapshots(&self) -> impl Iterator<Item = Offset> {
        // A truncation may have made an earlier segment the active one.
        let from = self.snapshots_pruned_before.min(self.active().base_offset);
        self.snapshots.range(from..).copied()
    }

    fn roll_job(&mut self, roll: Option<Roll>) -> RollJob {
        assert!(self.job.is_none(), "a roll or truncation is in progress");
        self.job = Some(Job::Roll);

        let unsynced_path = self.needs_recovery_sync.then(|| self.path.clone());
        RollJob {
            dir: Arc::clone(&self.dir),
            active: self.active().clone(),
            unsynced_path,
            epochs_update: None,
            recent_epochs: None,
            roll,
        }
    }
}
