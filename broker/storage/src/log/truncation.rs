//! Log truncation: a follower removes the records that diverge from its leader's log.
//!
//! A truncation is durable when it returns. Otherwise a power loss could bring truncated records
//! back, after the ones appended in their place.
//!
//! A truncation blocks many times, so the broker runs it on a working copy of the log outside the
//! partition lock, and then swaps the copy in.
//!
//! `sendfile` queues references to a file's pages in a socket. Truncating that file zeroes the rest
//! of its last page, and appends then overwrite it, also for a peer that has yet to read it. A file
//! is therefore never truncated below a byte that a socket was given, but replaced with a copy.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use protocol::{LeaderEpoch, Offset, Timestamp, bug};

use super::{Job, Log, StartReason, copy::copy_range};
use crate::{
    Error, Hole, checksums,
    disk::replace_file_unsynced,
    error::is_resource_exhausted,
    leader_epoch_cache,
    segment::{BatchEnd, Segment},
    segment_file::SegmentFile,
};

/// Detects whether a log was truncated after this value was created.
#[derive(Clone, Debug)]
pub(crate) struct TruncationWatch {
    count: Arc<AtomicU64>,
    initial_count: u64,
}

impl TruncationWatch {
    pub(crate) fn was_truncated(&self) -> bool {
        self.count.load(Ordering::Acquire) != self.initial_count
    }
}

impl Log {
    /// Starts watching for truncations.
    pub(super) fn watch_truncations(&self) -> TruncationWatch {
        let count = Arc::clone(&self.truncation_count);
        // During a truncation every read must be outdated, so use a value that the count never has.
        let initial_count =
            if self.is_truncating() { u64::MAX } else { count.load(Ordering::Acquire) };
        TruncationWatch { count, initial_count }
    }

    /// Returns a working copy to truncate outside the partition lock. Until [`Log::finish_truncation`],
    /// this log reports its old offsets, reads of it are empty and outdated, and only its
    /// configuration may be changed.
    ///
    /// # Panics
    /// If a roll or another truncation is in progress.
    #[must_use]
    pub fn begin_truncation(&mut self) -> Self {
        let copy = self.working_copy();
        self.job = Some(Job::Truncation);
        copy
    }

    /// Whether a truncation is in progress.
    #[must_use]
    pub fn is_truncating(&self) -> bool {
        self.job == Some(Job::Truncation)
    }

    /// Replaces this log with its working copy, whether or not the truncation failed. Returns the old
    /// log: dropping it frees the blocks of the removed segments, so do that outside the lock.
    #[must_use]
    pub fn finish_truncation(&mut self, mut copy: Self) -> Self {
        copy.config = self.config.clone();
        copy.record_limits();
        std::mem::replace(self, copy)
    }

    /// Like [`Log::finish_truncation`], for a copy that has only replayed the producer state. A leader may
    /// have moved the log start offset meanwhile.
    #[must_use]
    pub fn finish_replay(&mut self, mut copy: Self) -> Self {
        copy.start_reason = self.start_reason;
        copy.log_start_offset = self.log_start_offset;
        copy.epochs = self.epochs.clone();
        copy.adopt_retention_record(self);
        self.finish_truncation(copy)
    }

    /// Truncates the log before the batch that contains `offset`, and returns the new log end
    /// offset. An offset at or above the log end offset removes no records.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Corrupt`], [`Error::LogDirOffline`]. The log must then be reopened,
    /// unless [`Log::can_retry_truncation`] returns true.
    pub fn truncate_to(&mut self, offset: Offset, now: Timestamp) -> Result<Offset, Error> {
        if offset >= self.log_end_offset {
            // An epoch without records may still conflict with the leader's (KAFKA-10706).
            self.epochs.truncate_from_end(self.log_end_offset);
            return Ok(self.log_end_offset);
        }
        if offset < self.first_base_offset() {
            self.truncate_fully_and_start_at(offset, now)?;
            return Ok(offset);
        }

        // The steps that need free space come first. If one fails, the log still has all its records,
        // and the truncation can be retried.
        let base_offset = self.floor_base_offset(offset);
        let BatchEnd { position, next_offset: end } = self.truncation_point(offset)?;
        self.lower_checkpoints(end, end)?;
        let copy = self.copy_if_shared(base_offset, position)?;
        self.lower_high_watermark(end, copy.as_deref())?;
        self.is_partially_truncated = true;

        // Remove the newest segments first, so that a crash leaves a prefix of the log.
        let was_active = self.active().base_offset == base_offset;
        while self.active().base_offset > base_offset {
            let (_, segment) = self.segments.pop_last().expect("a log has at least one segment");
            self.remove_segment_files(&segment)?;
        }

        let dir = Arc::clone(&self.dir);
        let segment = self.active_mut();
        if !was_active {
            // Recovery may have dropped index entries without a sync, and new batches will take their
            // places.
            if !segment.indexes_synced && !bug!(ReopenedIndexNotSynced) {
                segment.sync_indexes()?;
            }
            segment.activate()?;
        }

        if let Some(copy) = copy {
            segment.replace_log(&copy)?;
        }
        segment.truncate_to(position, end)?;
        segment.txn_index.truncate_to(&dir, end)?;
        self.dir_changes.changed += 1;

        self.end_truncation(end)?;
        Ok(end)
    }

    /// The position and the end offset of a truncation at `offset`. A truncation within a hole removes
    /// the whole hole.
    pub(super) fn truncation_point(&self, offset: Offset) -> Result<BatchEnd, Error> {
        let base_offset = self.floor_base_offset(offset);
        let is_before =
            |hole: &&Hole| hole.segment == Some(base_offset) && hole.offsets.start <= offset;
        let last_hole = self.damage.holes.iter().rfind(is_before);
        if let Some(hole) = last_hole
            && offset <= hole.offsets.end
        {
            return Ok(BatchEnd { position: hole.position, next_offset: hole.offsets.start });
        }

        // The scan for the batch must start after the hole's damaged bytes.
        let resume = last_hole.and_then(|hole| {
            Some(BatchEnd { position: hole.resume?.position.into(), next_offset: hole.offsets.end })
        });
        self.segments[&base_offset].truncation_point(offset, resume)
    }

    /// Removes all records and restarts the log at `offset`. Used by a follower whose log lies
    /// entirely outside its leader's range.
    ///
    /// # Errors
    /// As [`Log::truncate_to`].
    pub fn truncate_fully_and_start_at(
        &mut self,
        offset: Offset,
        now: Timestamp,
    ) -> Result<(), Error> {
        // As in `truncate_to`, a failure of these first steps leaves all records in place.
        self.lower_checkpoints(Offset(0), offset)?;
        let is_backwards = offset < self.first_base_offset();
        let copy = self.copy_if_shared(self.first_base_offset(), 0)?;
        self.lower_high_watermark(offset, copy.as_deref())?;
        self.is_partially_truncated = true;

        // The log start offset in `partition.checksums` would make the new first segment look like the
        // successor of a lost one.
        self.remove_file(&self.path.join(checksums::FILE_NAME))?;

        // Empty the first segment first, and remove it last. While it exists, recovery drops the later
        // segments; without it, they would look like a valid log.
        self.empty_first_segment(copy)?;
        while self.segments.len() > 1 {
            let (_, segment) = self.segments.pop_last().expect("the log has more than one segment");
            self.remove_segment_files(&segment)?;
        }
        self.sync_dir_entries()?;

        // It stays in `segments` until its successor exists, so that no failure leaves the log without one.
        let first = Segment::clone(self.active());
        self.remove_segment_files(&first)?;
        self.remove_snapshots(|_, _| true)?;
        self.sync_dir_entries()?;

        self.log_start_offset = offset;
        self.start_reason = StartReason::Restart;
        if is_backwards {
            // The old segments are gone, so replace the `Restarting` that `lower_checkpoints` stored.
            self.start_job(offset, StartReason::Restart).try_run()?;
        }
        self.try_store_start()?;
        self.set_synced_before_acks(false);

        // Create the empty segment's file now: its name records the log end offset.
        let segment = Segment::new(&self.dir, &self.path, offset, now);
        segment.log.truncate(0)?;
        self.dir_changes.changed += 1;
        self.segments.clear();
        self.segments.insert(offset, Box::new(segment));

        self.dir.set_log_start_offset(&self.topic_partition, offset);
        self.epochs.clear();
        self.tombstones_removed_before = Offset(0);
        self.forget_damage(|_| true);
        self.end_truncation(offset)?;

        self.recovery_point = offset;
        self.dir.set_recovery_point(&self.topic_partition, offset);
        Ok(())
    }

    /// Assigns a leader epoch to a fully truncated log whose leader epoch cache is empty. A later
    /// leader may have different records below this log's start, and the epoch lets the follower
    /// detect that (KAFKA-10706). If the disk is full, the checkpoint is written with the next
    /// sync.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn assign_epoch_if_emptied(&mut self, epoch: LeaderEpoch) -> Result<(), Error> {
        if !self.was_emptied() || self.epochs.latest().is_some() {
            return Ok(());
        }

        self.dir.before_write()?;
        self.epochs.assign(epoch, self.log_end_offset);

        // Until the directory is synced, the checkpoint's content is unknown. If this returns early,
        // the next sync therefore rewrites it.
        let path = self.path.join(leader_epoch_cache::FILE_NAME);
        let text = self.epochs.format();
        self.checkpointed_epochs = None;
        match replace_file_unsynced(self.dir.disk(), &path, text.as_bytes()) {
            Err(error) if is_resource_exhausted(&error) => return Ok(()),
            replaced => self.dir.check(&path, replaced)?,
        }
        match self.dir.sync_dir(&self.path) {
            Err(error) if error.is_resource_exhausted() => return Ok(()),
            synced => synced?,
        }
        self.checkpointed_epochs = Some(self.epochs.clone());
        Ok(())
    }

    /// Truncates the first segment to zero bytes, durably. Recovery then drops everything after the
    /// gap.
    fn empty_first_segment(&mut self, copy: Option<Arc<SegmentFile>>) -> Result<(), Error> {
        let is_active = self.segments.len() == 1;
        let mut first = self.segments.first_entry().expect("a log has at least one segment");
        let base_offset = *first.key();

        if !is_active {
            first.get_mut().activate()?;
        }
        if let Some(copy) = copy {
            first.get_mut().replace_log(&copy)?;
        }
        first.get_mut().truncate_to(0, base_offset)
    }

    /// Copies the first `len` bytes of a segment to a temporary file, if a socket may refer to a
    /// later byte. Readers must already know of the truncation, so that they share no further bytes.
    fn copy_if_shared(
        &self,
        base_offset: Offset,
        len: u64,
    ) -> Result<Option<Arc<SegmentFile>>, Error> {
        let log = &self.segments[&base_offset].log;
        if !log.pages().is_shared_from(len) || bug!(TruncationChangesSentBytes) {
            return Ok(None);
        }

        let copy = log.temporary()?;
        if let Err(error) = copy_range(log, &copy, 0..len, 0).and_then(|()| copy.sync()) {
            // If this removal fails too, the next attempt or the next start cleans up.
            let _removed = self.dir.remove_if_exists(copy.path());
            return Err(error);
        }
        Ok(Some(copy))
    }

    /// Whether a failed truncation can be retried: it met damage, or ran out of space or file
    /// descriptors, before it removed anything. The log is then intact.
    #[must_use]
    pub fn can_retry_truncation(&self, error: &Error) -> bool {
        (error.is_resource_exhausted() || error.is_damage()) && !self.is_partially_truncated
    }

    /// Leaves the journal, and lowers all checkpoints but the high watermark. These writes need disk
    /// space, so they precede the removal of any record.
    pub(super) fn lower_checkpoints(
        &mut self,
        recovery_point: Offset,
        log_start_offset: Offset,
    ) -> Result<(), Error> {
        self.dir.before_write()?;
        self.sync_recovered()?;

        // Announce the truncation before any record changes. Reads and syncs that began earlier
        // discard their results.
        self.truncation_count.fetch_add(1, Ordering::AcqRel);

        self.leave_journal(recovery_point)?;
        self.recovery_point = self.recovery_point.min(recovery_point);
        self.dir.lower_recovery_point(&self.topic_partition, recovery_point)?;
        self.dir.lower_cleaner_offset(&self.topic_partition, recovery_point)?;
        self.dir.lower_log_start_offset(&self.topic_partition, log_start_offset)?;

        if log_start_offset < self.log_start_offset {
            self.stored_start = self.stored_start.min(log_start_offset);
            // Other records will have the offsets of the deleted ones.
            let record = &mut self.history.record;
            record.deleted_before = record.deleted_before.min(log_start_offset);

            // Without `Restarting`, recovery after a crash would report the offsets before the first
            // segment as lost.
            let is_restart = log_start_offset < self.first_base_offset();
            let reason = if is_restart { StartReason::Restarting } else { self.start_reason };
            self.start_job(log_start_offset, reason).run()?;
        }
        Ok(())
    }

    /// Records appended after the truncation may be uncommitted, so the old high watermark must not
    /// cover them after a restart. This is the last step that can be retried: records that stay in
    /// the log must still look committed. A failure removes `copy`.
    fn lower_high_watermark(&self, end: Offset, copy: Option<&SegmentFile>) -> Result<(), Error> {
        let lowered = self.dir.lower_high_watermark(&self.topic_partition, end);
        if lowered.is_err()
            && let Some(copy) = copy
        {
            // If this removal fails too, the next attempt or the next start cleans up.
            let _removed = self.dir.remove_if_exists(copy.path());
        }
        lowered
    }

    /// Brings the offsets, leader epochs and producer snapshots in line with segments that now end at
    /// `end`, and syncs the directory.
    pub(super) fn end_truncation(&mut self, end: Offset) -> Result<(), Error> {
        self.log_end_offset = end;
        self.recovery_point = self.recovery_point.min(end);
        self.log_start_offset = self.log_start_offset.min(end);
        self.epochs.truncate_from_end(end);
        self.restrict_retention_record();

        self.active_mut().end_gap = crate::walk::EndGap::Accepted;
        self.forget_damage(|_| false);
        self.checksum_changes.changed += 1;

        self.refresh_recent_epochs()?;
        self.remove_snapshots(|_, offset| offset > end)?;
        self.sync_dir_entries()?;
        self.is_partially_truncated = false;
        Ok(())
    }
}
