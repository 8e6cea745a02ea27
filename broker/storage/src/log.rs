//! The log of one partition: a sequence of segments, of which the last is the active one.
//!
//! A `Log` has a single owner; the broker keeps it under the partition lock. Blocking work is
//! prepared under that lock, run outside it, and applied under it again. The README lists these
//! jobs.

mod append;
mod check;
mod checksum_backlog;
mod checksum_job;
mod cleaning;
mod copy;
mod damage;
mod epoch_check;
mod given_up;
mod hole_search;
mod invariants;
mod journaling;
mod last_epoch;
mod offset_validator;
mod producer_replay;
mod read;
mod recovery;
mod recovery_sync;
mod repair;
mod retention;
mod retention_history;
mod roll;
mod salvage;
mod segment_age;
mod segments;
mod start;
mod start_snapshot;
mod swap;
mod swap_job;
mod sync;
mod tail;
mod tiering;
mod timestamp;
mod transactions;
mod truncation;
mod zero_copy;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{Arc, atomic::AtomicU64},
};

use protocol::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition, bug};

use self::{
    checksum_backlog::ChecksumBacklog, retention_history::RetentionHistory, segments::Segments,
};
use crate::{
    EpochEnd, Error, LogConfig, LogDir, ProducerState,
    leader_epoch_cache::LeaderEpochCache,
    producer_snapshot,
    recent_epochs::RecentEpochs,
    segment::{SNAPSHOT, Segment, file_name},
    segment_file::SegmentFile,
};

pub use check::{CheckOutcome, SegmentCheck};
pub use checksum_job::ChecksumJob;
pub use cleaning::CleanerBacklog;
pub use copy::{CopyProgress, CopySource, LogCopy, SwitchFailure};
pub use hole_search::HoleSearch;
pub use read::{Fetched, FirstBatch, Slice};
pub(crate) use read::{OVERLAP, check_epoch};
pub use repair::{Repair, RepairPlan, RepairStep};
pub use retention::{DeletionJob, ExpiredSegments};
pub use roll::RollJob;
pub use segment_age::AgeLookup;
pub use start::{StartJob, StartReason};
pub(crate) use swap::remove_cleaned;
pub use swap_job::SwapJob;
pub use sync::SyncJob;
pub use tiering::{BootCheckpoint, SegmentSummary, SnapshotRead};
pub use timestamp::{SearchOutcome, TimestampOffset, TimestampSearch};
pub(crate) use truncation::TruncationWatch;
pub use zero_copy::{ZeroCopy, ZeroCopyTerms};

/// The log of one partition.
#[derive(Debug)]
pub struct Log {
    dir: Arc<LogDir>,
    path: PathBuf,
    topic_partition: TopicPartition,
    topic_id: Option<TopicId>,
    /// Boxed, which keeps a partition in a smaller size class of the allocator.
    config: Box<LogConfig>,
    /// Never empty.
    segments: Segments,
    log_start_offset: Offset,
    start_reason: StartReason,
    /// The log start offset that the partition's directory records.
    stored_start: Offset,
    /// Whether retention is left to another replica, whose log start offset this log follows.
    follows_start: bool,
    history: Box<RetentionHistory>,
    /// See [`Log::is_synced_before_acks`].
    synced_before_acks: checksum_job::SyncPromise,
    log_end_offset: Offset,
    recovery_point: Offset,
    epochs: LeaderEpochCache,
    /// The content of `leader-epoch-checkpoint`; `None` if unknown.
    checkpointed_epochs: Option<LeaderEpochCache>,
    /// The epochs in the name of the `recent-epochs-*` file, if the log has one.
    recent_epochs: Option<RecentEpochs>,
    /// The offsets of the producer snapshots.
    snapshots: BTreeSet<Offset>,
    /// A roll has removed the obsolete snapshots below this offset, so the next need not look there.
    snapshots_pruned_before: Offset,
    /// Producer snapshots that are not synced yet.
    snapshots_unsynced: Vec<Arc<SegmentFile>>,
    /// The changes to the entries of the partition directory.
    dir_changes: Changes,
    /// The changes that `partition.checksums` has to record.
    checksum_changes: Changes,
    /// The rolls that do not count among those changes yet.
    checksum_backlog: ChecksumBacklog,
    damage: damage::Damage,
    /// Set once the log has used the journal.
    journaling: Option<Box<journaling::Journaling>>,
    /// The offset after the last tombstone or transaction marker that compaction has removed, in this
    /// log or in the one that it was copied from.
    tombstones_removed_before: Offset,
    /// Whether the log was recovered after an unclean shutdown, and not synced since.
    needs_recovery_sync: bool,
    /// Incremented by each truncation, so that concurrent readers can detect it.
    truncation_count: Arc<AtomicU64>,
    /// Whether a truncation has started to remove records and has not completed.
    is_partially_truncated: bool,
    job: Option<Job>,
}

/// A job in progress that excludes appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Job {
    /// A [`RollJob`], or the switch to a [`LogCopy`].
    Roll,
    /// A working copy is being truncated, so that the files may not match this log.
    Truncation,
}

/// Counts the changes to a file or directory, and how many of them are synced. A sync is due while
/// the two counts differ.
#[derive(Clone, Copy, Debug, Default)]
struct Changes {
    changed: u64,
    synced: u64,
}

impl Log {
    /// Creates an empty log that starts at `start`, in an existing directory.
    pub(crate) fn empty(
        dir: &Arc<LogDir>,
        topic_partition: TopicPartition,
        path: PathBuf,
        topic_id: Option<TopicId>,
        config: LogConfig,
        start: Offset,
        now: Timestamp,
    ) -> Self {
        let segment = Segment::new(dir, &path, start, now);
        Self {
            dir: Arc::clone(dir),
            path,
            topic_partition,
            topic_id,
            history: RetentionHistory::new(&config),
            config: Box::new(config),
            segments: Segments::new(BTreeMap::from([(start, Box::new(segment))])),
            log_start_offset: start,
            start_reason: StartReason::Checkpoint,
            stored_start: Offset(0),
            follows_start: false,
            synced_before_acks: checksum_job::SyncPromise::None,
            log_end_offset: start,
            recovery_point: start,
            epochs: LeaderEpochCache::default(),
            checkpointed_epochs: Some(LeaderEpochCache::default()),
            recent_epochs: None,
            snapshots: BTreeSet::new(),
            snapshots_pruned_before: Offset(0),
            snapshots_unsynced: Vec::new(),
            dir_changes: Changes::default(),
            checksum_changes: Changes::default(),
            checksum_backlog: ChecksumBacklog::default(),
            damage: damage::Damage::default(),
            journaling: None,
            tombstones_removed_before: Offset(0),
            needs_recovery_sync: false,
            truncation_count: Arc::default(),
            is_partially_truncated: false,
            job: None,
        }
    }

    /// A copy that shares this log's files, to [`Log::close`] outside the partition lock. This log
    /// must not be changed afterwards.
    ///
    /// # Panics
    /// If a roll or a truncation is in progress.
    #[must_use]
    pub fn working_copy(&self) -> Self {
        assert!(self.job.is_none(), "a roll or truncation is in progress");

        Self {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            topic_partition: self.topic_partition.clone(),
            config: self.config.clone(),
            history: self.history.clone(),
            segments: self.segments.clone(),
            epochs: self.epochs.clone(),
            checkpointed_epochs: self.checkpointed_epochs.clone(),
            recent_epochs: self.recent_epochs.clone(),
            snapshots: self.snapshots.clone(),
            snapshots_unsynced: self.snapshots_unsynced.clone(),
            truncation_count: Arc::clone(&self.truncation_count),
            damage: self.damage.clone(),
            journaling: self.journaling.clone(),
            ..*self
        }
    }

    /// Drops the file handles of a log that is about to be deleted. The last close of an unlinked
    /// file frees its blocks, and must not be left to the thread that happens to drop the log.
    pub fn close_files(&mut self) {
        for segment in self.segments.values_mut() {
            segment.close_files();
        }
        self.snapshots_unsynced.clear();
    }

    /// The partition of this log.
    #[must_use]
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The log directory that holds this log.
    #[must_use]
    pub fn log_dir(&self) -> &Arc<LogDir> {
        &self.dir
    }

    /// The topic id from `partition.metadata`; `None` for a log written by an older Kafka.
    #[must_use]
    pub fn topic_id(&self) -> Option<TopicId> {
        self.topic_id
    }

    /// Writes the topic id to `partition.metadata`, unless the log already has it.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    ///
    /// # Panics
    /// If the log has a different topic id.
    pub fn assign_topic_id(&mut self, topic_id: TopicId) -> Result<(), Error> {
        assert!(
            self.topic_id.is_none_or(|id| id == topic_id),
            "the topic id of a log cannot change"
        );

        if self.topic_id.is_none() {
            self.dir.before_write()?;
            self.dir.write_partition_metadata(&self.path, topic_id)?;
            self.topic_id = Some(topic_id);
        }
        Ok(())
    }

    /// The log's configuration.
    #[must_use]
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the log's configuration.
    pub fn set_config(&mut self, config: LogConfig) {
        // In a compacted log, only its entry shows that a segment has lost its end.
        if config.compact {
            self.schedule_postponed_checksums();
        }
        *self.config = config;
        self.record_limits();
    }

    /// The first offset that can be read.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        self.log_start_offset
    }

    /// The offset of the next record to be appended.
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        self.log_end_offset
    }

    /// The recovery point: all records below this offset are synced in their segments.
    #[must_use]
    pub fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// The size of all segments, in bytes.
    #[must_use]
    pub fn size_in_bytes(&self) -> u64 {
        self.segments.size_in_bytes()
    }

    /// The base offsets of the segments, ascending.
    pub fn segment_base_offsets(&self) -> impl Iterator<Item = Offset> {
        self.segments.keys().copied()
    }

    /// Whether a rolled segment is not synced yet. Until it is, recovery has to scan it, and it is
    /// not compacted. Its indexes need a sync even if its records were synced before the roll.
    #[must_use]
    pub fn has_unsynced_closed_segment(&self) -> bool {
        let last_closed = self.all_segments().nth_back(1);
        self.recovery_point < self.active().base_offset
            || last_closed.is_some_and(|segment| !segment.is_durable())
    }

    /// The leader epoch cache.
    #[must_use]
    pub fn epochs(&self) -> &LeaderEpochCache {
        &self.epochs
    }

    /// The latest epoch in the leader epoch cache.
    #[must_use]
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest().map(|entry| entry.epoch)
    }

    /// The leader epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.epoch_for_offset(offset)
    }

    /// The leader epoch of the last record; `None` if the log never had a record, or that record
    /// has no epoch. If all records were deleted, this is the latest epoch in the cache.
    #[must_use]
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        if self.was_emptied() {
            return self.latest_epoch();
        }
        self.epochs.epoch_for_offset(self.log_end_offset.plus(-1))
    }

    /// Whether the log had records and all of them were deleted.
    fn was_emptied(&self) -> bool {
        self.log_end_offset == self.log_start_offset && self.log_end_offset > Offset(0)
    }

    /// Drops the epochs of leaders that wrote nothing. An emptied log keeps its last epoch, which
    /// is needed to detect divergence from the leader's log.
    fn drop_epochs_without_records(&mut self) {
        let end = self.log_end_offset;
        let drop_from = if self.was_emptied() { end.plus(1) } else { end };
        self.epochs.truncate_from_end(drop_from);

        // If two epochs started at the log end offset, the older one wrote the records and is
        // already checkpointed. While records are unsynced, the checkpoint may predate a truncation.
        if (self.recovery_point == end || bug!(EmptiedLogKeepsTruncatedEpoch))
            && self.epochs.has_epoch_starting_at(end)
            && let Some(checkpointed) = &self.checkpointed_epochs
            && checkpointed.has_epoch_starting_at(end)
        {
            self.epochs = checkpointed.clone();
            // The log may have lost the records of later epochs.
            self.epochs.truncate_from_end(end.plus(1));
        }
    }

    /// Returns the largest epoch up to `requested` and its end offset (KIP-101, KIP-279). `None` if
    /// `requested` is negative or later than every cached epoch.
    #[must_use]
    pub fn epoch_end_offset(&self, requested: LeaderEpoch) -> Option<EpochEnd> {
        self.epochs.end_offset_for(requested, self.log_end_offset)
    }

    /// Records the start offset of a new leader's epoch, before its first append. Appends assign
    /// the epochs of their batches themselves.
    pub fn assign_epoch(&mut self, epoch: LeaderEpoch, start_offset: Offset) {
        self.epochs.assign(epoch, start_offset);
    }

    fn all_segments(&self) -> impl DoubleEndedIterator<Item = &Segment> {
        self.segments.values().map(Box::as_ref)
    }

    fn active(&self) -> &Segment {
        self.segments.last_key_value().expect("a log has at least one segment").1
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.active_mut()
    }

    fn first_base_offset(&self) -> Offset {
        *self.segments.first_key_value().expect("a log has at least one segment").0
    }

    /// A segment's end offset: the next segment's base offset, or the log end offset.
    fn segment_end_offset(&self, base_offset: Offset) -> Offset {
        let after = (std::ops::Bound::Excluded(base_offset), std::ops::Bound::Unbounded);
        self.segments.range(after).next().map_or(self.log_end_offset, |(next, _)| *next)
    }

    fn snapshot_path(&self, offset: Offset) -> PathBuf {
        self.path.join(file_name(offset, SNAPSHOT))
    }

    /// Writes a producer snapshot at the log end offset. It becomes durable with the next sync; its
    /// CRC detects a torn write.
    fn write_snapshot(&mut self, producers: &dyn ProducerState) -> Result<(), Error> {
        // A snapshot would make the loss of a hole's producer state permanent.
        if self.has_incomplete_producer_state() {
            return Ok(());
        }

        let offset = self.log_end_offset;
        let file = write_snapshot_file(&self.dir, self.snapshot_path(offset), producers)?;
        self.snapshots.insert(offset);
        self.snapshots_unsynced.push(file);
        self.dir_changes.changed += 1;

        self.remove_snapshots(Self::is_snapshot_obsolete)
    }

    /// Kafka keeps the snapshot at the log end offset, and one per segment for truncations.
    fn is_snapshot_obsolete(&self, offset: Offset) -> bool {
        offset != self.log_end_offset && !self.segments.contains_key(&offset)
    }

    fn snapshots_where(&self, predicate: impl Fn(&Self, Offset) -> bool) -> Vec<Offset> {
        self.snapshots.iter().copied().filter(|offset| predicate(self, *offset)).collect()
    }

    /// Removes the producer snapshots that match the predicate.
    fn remove_snapshots(&mut self, predicate: impl Fn(&Self, Offset) -> bool) -> Result<(), Error> {
        for offset in self.snapshots_where(predicate) {
            self.remove_file(&self.snapshot_path(offset))?;
            self.forget_snapshot(offset);
        }
        Ok(())
    }

    /// Stops tracking a producer snapshot whose file was removed.
    fn forget_snapshot(&mut self, offset: Offset) {
        let path = self.snapshot_path(offset);
        self.snapshots.remove(&offset);
        self.snapshots_unsynced.retain(|file| file.path() != path);
    }

    /// Removes a file if it exists.
    fn remove_file(&mut self, path: &Path) -> Result<(), Error> {
        let disk = self.dir.disk();
        if self.dir.check(path, disk.exists(path))? {
            self.dir.before_write()?;
            self.dir.check(path, disk.remove_file(path))?;
            self.dir_changes.changed += 1;
        }
        Ok(())
    }

    /// Removes the files of a segment that leaves `segments`. The `.log` file goes first: after a
    /// crash, opening the log removes indexes that have no `.log` file.
    fn remove_segment_files(&mut self, segment: &Segment) -> Result<(), Error> {
        for path in segment.paths() {
            self.remove_file(&path)?;
        }
        self.forget_snapshot(segment.base_offset);
        Ok(())
    }

    /// Syncs the partition directory if its entries have changed.
    fn sync_dir_entries(&mut self) -> Result<(), Error> {
        if self.dir_changes.synced != self.dir_changes.changed {
            self.dir.sync_dir(&self.path)?;
            self.dir_changes.synced = self.dir_changes.changed;
        }
        Ok(())
    }
}

/// Writes a producer snapshot, without syncing it.
fn write_snapshot_file(
    dir: &Arc<LogDir>,
    path: PathBuf,
    producers: &dyn ProducerState,
) -> Result<Arc<SegmentFile>, Error> {
    let file = SegmentFile::writable(dir, path);
    producer_snapshot::write(&file, producers)?;
    Ok(file)
}

#[cfg(test)]
mod cost_tests;
#[cfg(test)]
mod job_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod txn_index_tests;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod zero_copy_tests;
