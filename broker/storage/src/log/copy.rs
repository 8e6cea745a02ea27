//! Copying a log to another log directory while it is in use, and switching to the copy.
//!
//! The copy mirrors files, so it has the same segments, indexes and snapshots as its source, and
//! writes nothing to a source whose disk is full. Each step compares it with a new [`CopySource`]:
//! a segment that retention has deleted is removed, and one that truncation or compaction has
//! changed is copied again. A step may therefore run during any job of the log.

use std::{collections::BTreeMap, ops::Range, path::PathBuf, sync::Arc};

use protocol::{Offset, TopicId, TopicPartition, bug, limit, variation::Limit};

use super::{Changes, Job, Log, StartJob};
use crate::{
    Error, LogDir, MoveDir, MoveRole, checksums,
    disk::Mode,
    leader_epoch_cache,
    log_dir::CheckpointedOffsets,
    page_tracker::PageTracker,
    recent_epochs,
    segment::{ContentId, INDEX, LOG, SNAPSHOT, TIME_INDEX, corrupt, file_name},
    segment_file::{ReadMode, SegmentFile},
    txn_index,
};

/// The size of one read and write.
const BUFFER_BYTES: Limit<u64> = limit!(256 << 10, 64..=2048);

/// The most closed segments whose indexes are left to the switch. Each costs several syncs.
const INCOMPLETE_SEGMENTS_MAX: usize = 2;

/// The files of a segment besides its `.log` file.
const COMPANIONS: [&str; 4] = [INDEX, TIME_INDEX, txn_index::EXTENSION, SNAPSHOT];

/// The segments of a log at one time, taken under the partition lock.
#[derive(Debug)]
pub struct CopySource {
    dir: Arc<LogDir>,
    path: PathBuf,
    segments: BTreeMap<Offset, SegmentState>,
}

/// One segment of the source.
#[derive(Debug)]
struct SegmentState {
    content: ContentId,
    pages: Arc<PageTracker>,
    size: u64,
    /// The number of offsets that it spans.
    offsets: u64,
    /// Whether none of its files changes as long as `content` is the same.
    is_final: bool,
}

/// A log's copy in a future directory.
#[derive(Debug)]
pub struct LogCopy {
    future: MoveDir,
    segments: BTreeMap<Offset, CopiedSegment>,
    unsynced_bytes: u64,
}

/// One segment of the copy.
#[derive(Debug)]
struct CopiedSegment {
    content: ContentId,
    size: u64,
    /// The `.log` file, while it has unsynced bytes.
    unsynced: Option<Arc<SegmentFile>>,
    /// Whether all of the segment's files are copied and synced.
    is_complete: bool,
}

/// How far a copy is behind its source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyProgress {
    /// The bytes of batches that the copy has.
    pub copied_bytes: u64,
    /// The bytes of batches that it lacks.
    pub remaining_bytes: u64,
    /// The offsets that it lacks. Within a segment, they are estimated from the bytes.
    pub offset_lag: u64,
    incomplete_segments: usize,
}

impl CopyProgress {
    /// Whether a switch would copy at most `bytes_max` of batches, and few indexes.
    #[must_use]
    pub fn is_within(&self, bytes_max: u64) -> bool {
        self.remaining_bytes <= bytes_max && self.incomplete_segments <= INCOMPLETE_SEGMENTS_MAX
    }
}

/// A switch that failed.
#[derive(Debug)]
pub struct SwitchFailure {
    /// The cause.
    pub error: Error,
    /// Whether the source is still the log. If not, only recovery can tell which of the two is, and
    /// neither may be used until then.
    pub is_undone: bool,
}

impl LogCopy {
    /// Starts an empty copy in `target`. The future directory is durable on return. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn create(
        target: &Arc<LogDir>,
        partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<Self, Error> {
        let future = MoveDir::new(target, MoveRole::Future, partition, topic_id);
        future.create()?;
        Ok(Self { future, segments: BTreeMap::new(), unsynced_bytes: 0 })
    }

    /// Compares the copy with its source. Does no I/O.
    #[must_use]
    pub fn progress(&self, source: &CopySource) -> CopyProgress {
        let mut progress = CopyProgress::default();
        for (base_offset, segment) in &source.segments {
            // A copy of other content does not count: the next step removes it.
            let copied =
                self.segments.get(base_offset).filter(|copied| copied.content == segment.content);
            let copied_bytes = copied.map_or(0, |copied| copied.size);
            let remaining = segment.size.saturating_sub(copied_bytes);

            progress.copied_bytes += copied_bytes;
            progress.remaining_bytes += remaining;
            progress.offset_lag +=
                segment.offsets.saturating_mul(remaining).div_ceil(segment.size.max(1));

            let is_complete = copied.is_some_and(|copied| copied.is_complete);
            if segment.is_final && !is_complete {
                progress.incomplete_segments += 1;
            }
        }
        progress
    }

    /// The bytes that were copied since the last [`LogCopy::sync`].
    #[must_use]
    pub fn unsynced_bytes(&self) -> u64 {
        self.unsynced_bytes
    }

    /// Copies up to `bytes_max` of the oldest missing batches, and at most one segment's indexes.
    /// Returns the bytes written. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. If a job of the log has removed or shortened a file
    /// meanwhile, the error is `NotFound` or [`Error::Corrupt`]: repeat the step after that job.
    pub fn step(&mut self, source: &CopySource, bytes_max: u64) -> Result<u64, Error> {
        self.remove_outdated(source)?;

        let mut bytes = 0;
        for (base_offset, segment) in &source.segments {
            if self.segments.get(base_offset).is_some_and(|copied| copied.is_complete) {
                continue;
            }

            bytes += self.copy_batches(source, *base_offset, bytes_max - bytes)?;
            let has_reached_limit = self.segments[base_offset].size < segment.size;
            if has_reached_limit {
                break;
            }

            // A segment's indexes may change until it is final, so they are not copied before.
            if segment.is_final {
                bytes += self.complete_segment(source, *base_offset)?;
                break;
            }
        }
        Ok(bytes)
    }

    /// Syncs the copied batches, which bounds the dirty pages and the work of the switch. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn sync(&mut self) -> Result<(), Error> {
        for segment in self.segments.values_mut() {
            if let Some(file) = segment.unsynced.take() {
                sync(&file)?;
            }
        }
        self.unsynced_bytes = 0;
        Ok(())
    }

    /// Completes the copy of `frozen`, from [`Log::begin_switch`], and makes it the log. Returns
    /// that log, for [`Log::finish_switch`]. The former log stays as a [`MoveRole::Source`]
    /// directory, for the caller to remove. Blocks; no other job of the log may run.
    ///
    /// # Errors
    /// [`SwitchFailure`]. The future directory is the caller's to remove.
    pub fn switch(mut self, frozen: &Log, high_watermark: Offset) -> Result<Log, SwitchFailure> {
        let partition = &frozen.topic_partition;
        let (topic_id, _) = self.future.key();
        let source = &frozen.dir;
        let target = Arc::clone(self.future.log_dir());
        let retired = MoveDir::new(source, MoveRole::Source, partition, topic_id);

        let undone = |error| SwitchFailure { error, is_undone: true };
        let in_doubt = |error| SwitchFailure { error, is_undone: false };

        // Free the two names that the renames need, and complete the copy. The journal does not
        // move with the log, so the log must not depend on it.
        target.ensure_no_log(partition).map_err(undone)?;
        frozen.drain_journal().map_err(undone)?;
        retired.remove().map_err(undone)?;
        self.complete(frozen).map_err(undone)?;

        let withdraw = |error| {
            if let Err(cause) = self.future.withdraw(partition) {
                // The copy keeps its marker, so recovery withdraws it. Until then, its name is
                // taken.
                target.fail(&target.log_path(partition), &cause);
            }
            undone(error)
        };

        // Step 1: the copy gets the log's name. Recovery still keeps the source.
        let offsets = CheckpointedOffsets {
            recovery_point: frozen.recovery_point,
            log_start_offset: frozen.log_start_offset,
            high_watermark,
            cleaner_offset: source.cleaner_offset(partition),
        };
        self.future.propose(partition, offsets).map_err(withdraw)?;
        let log = frozen.relocated(&target).map_err(withdraw)?;
        source.before_write().map_err(withdraw)?;
        target.ensure_online().map_err(withdraw)?;

        // Step 2, the commit point: the source gives up the log's name. Only a lack of space or
        // file descriptors shows that a failed rename has not happened.
        if let Err(error) = retired.retire(partition) {
            return Err(if error.is_resource_exhausted() {
                withdraw(error)
            } else {
                in_doubt(error)
            });
        }
        source.sync_dir(source.path()).map_err(in_doubt)?;

        // Step 3: the copy loses the marker that made it unconfirmed.
        target.confirm_copy(partition).map_err(in_doubt)?;
        Ok(log)
    }

    /// Copies all that the copy lacks, and makes it durable.
    fn complete(&mut self, frozen: &Log) -> Result<(), Error> {
        let source = frozen.copy_source();
        self.remove_outdated(&source)?;

        let bytes_max = if bug!(SwitchSkipsLastAppends) { 0 } else { u64::MAX };
        for base_offset in source.segments.keys() {
            if !self.segments.get(base_offset).is_some_and(|copied| copied.is_complete) {
                self.copy_batches(&source, *base_offset, bytes_max)?;
                self.complete_segment(&source, *base_offset)?;
            }
        }

        // A snapshot at a segment's base offset was copied with that segment.
        for offset in &frozen.snapshots {
            if !source.segments.contains_key(offset) {
                self.copy_file(&source, &file_name(*offset, SNAPSHOT))?;
            }
        }
        self.copy_file(&source, leader_epoch_cache::FILE_NAME)?;
        self.copy_file(&source, checksums::FILE_NAME)?;

        // An earlier attempt may have copied this file under another name.
        recent_epochs::remove_if(self.future.log_dir(), &self.future.path(), |_| true)?;
        if let Some(recent) = &frozen.recent_epochs {
            self.copy_file(&source, &recent.file_name())?;
        }

        if frozen.log_start_offset > Offset(0) {
            let job = StartJob {
                dir: Arc::clone(self.future.log_dir()),
                path: self.future.path(),
                offset: frozen.log_start_offset,
                reason: frozen.start_reason,
                former: None,
            };
            job.run()?;
        }

        self.future.log_dir().sync_dir(&self.future.path())
    }

    /// Removes the segments that the source has deleted or changed.
    fn remove_outdated(&mut self, source: &CopySource) -> Result<(), Error> {
        let is_outdated = |base_offset: &Offset, copied: &mut CopiedSegment| {
            source.segments.get(base_offset).is_none_or(|segment| segment.content != copied.content)
        };

        let dir = self.future.log_dir();
        let path = self.future.path();
        for (base_offset, _) in self.segments.extract_if(.., is_outdated) {
            for extension in COMPANIONS.into_iter().chain([LOG]) {
                dir.remove_if_exists(&path.join(file_name(base_offset, extension)))?;
            }
        }
        Ok(())
    }

    /// Extends the copy of a segment's `.log` file by up to `bytes_max`. Returns the bytes copied.
    fn copy_batches(
        &mut self,
        source: &CopySource,
        base_offset: Offset,
        bytes_max: u64,
    ) -> Result<u64, Error> {
        let segment = &source.segments[&base_offset];
        let copied = self.segments.entry(base_offset).or_insert_with(|| CopiedSegment {
            content: segment.content.clone(),
            size: 0,
            unsynced: None,
            is_complete: false,
        });

        let bytes = segment.size.saturating_sub(copied.size).min(bytes_max);
        if bytes == 0 {
            return Ok(0);
        }

        let name = file_name(base_offset, LOG);
        let pages = Arc::clone(&segment.pages);
        let from = SegmentFile::log(&source.dir, source.path.join(&name), Mode::Read, pages);
        let to = copied.unsynced.get_or_insert_with(|| {
            SegmentFile::writable(self.future.log_dir(), self.future.path().join(&name))
        });
        copy_range(&from, to, copied.size..copied.size + bytes, copied.size)?;

        copied.size += bytes;
        self.unsynced_bytes += bytes;
        Ok(bytes)
    }

    /// Copies the other files of a segment whose batches are copied, and syncs all of them. Returns
    /// the bytes copied.
    fn complete_segment(&mut self, source: &CopySource, base_offset: Offset) -> Result<u64, Error> {
        // The name of an empty segment's file may be the only record of the log end offset.
        let empty_log = (source.segments[&base_offset].size == 0).then_some(LOG);
        let mut bytes = 0;
        for extension in COMPANIONS.into_iter().chain(empty_log) {
            bytes += self.copy_file(source, &file_name(base_offset, extension))?;
        }

        // Retention counts from the modification time if the records have no timestamps.
        let log_name = file_name(base_offset, LOG);
        let copied = self.segments.get_mut(&base_offset).expect("the batches are copied first");
        if copied.size > 0
            && let Some(modified) = source.dir.modified(&source.path.join(&log_name))?
        {
            let dir = self.future.log_dir();
            let path = self.future.path().join(&log_name);
            dir.check(&path, dir.disk().set_modified(&path, modified))?;
        }

        if let Some(file) = copied.unsynced.take() {
            sync(&file)?;
        }
        copied.is_complete = true;
        Ok(bytes)
    }

    /// Copies and syncs a whole file, if the source has it. Returns its size.
    fn copy_file(&self, source: &CopySource, name: &str) -> Result<u64, Error> {
        let from = SegmentFile::readable(&source.dir, source.path.join(name));
        if !source.dir.check(from.path(), source.dir.disk().exists(from.path()))? {
            return Ok(0);
        }

        let to = SegmentFile::writable(self.future.log_dir(), self.future.path().join(name));
        let len = from.len()?;
        // An earlier attempt may have left a longer file.
        to.truncate(0)?;
        copy_range(&from, &to, 0..len, 0)?;
        sync(&to)?;
        Ok(len)
    }
}

fn sync(file: &SegmentFile) -> Result<(), Error> {
    if bug!(SwitchBeforeCopyIsSynced) { Ok(()) } else { file.sync() }
}

/// Appends a range of `from` to `to`, whose length is `to_len`.
pub(super) fn copy_range(
    from: &SegmentFile,
    to: &SegmentFile,
    Range { start, end }: Range<u64>,
    to_len: u64,
) -> Result<(), Error> {
    let mut buffer = Vec::new();
    let mut position = start;
    while position < end {
        let len = (end - position).min(BUFFER_BYTES.get());
        buffer.resize(usize::try_from(len).expect("at most BUFFER_BYTES"), 0);
        let read = from.read_exactly(ReadMode::Blocking, &mut buffer, position)?;
        if read != Some(buffer.len()) {
            return Err(corrupt(from, position, &"the file is shorter than its segment"));
        }

        to.append(&buffer, to_len + position - start)?;
        position += len;
    }
    Ok(())
}

impl Log {
    /// The current segments, for the next step of a [`LogCopy`]. Does no I/O.
    #[must_use]
    pub fn copy_source(&self) -> CopySource {
        let active = self.active().base_offset;
        let segments = self.segments.iter().map(|(base_offset, segment)| {
            let offsets = self.segment_end_offset(*base_offset).0 - base_offset.0;
            let state = SegmentState {
                content: segment.content.clone(),
                pages: Arc::clone(segment.log.pages()),
                size: segment.size,
                offsets: u64::try_from(offsets).unwrap_or(0),
                is_final: *base_offset != active && segment.is_durable(),
            };
            (*base_offset, state)
        });

        CopySource {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            segments: segments.collect(),
        }
    }

    /// Returns the log to pass to [`LogCopy::switch`]. Until [`Log::finish_switch`], appends wait
    /// as for a roll. Reads continue, but one that first opens a file may fail with `NotFound`.
    ///
    /// # Panics
    /// If a roll or a truncation is in progress.
    #[must_use]
    pub fn begin_switch(&mut self) -> Self {
        let frozen = self.working_copy();
        self.job = Some(Job::Roll);
        frozen
    }

    /// Replaces this log with the result of [`LogCopy::switch`], or resumes it after a failure.
    /// Returns the former log, to be dropped outside the lock.
    #[must_use]
    pub fn finish_switch(&mut self, moved: Option<Self>) -> Option<Self> {
        self.job = None;
        let mut moved = moved?;

        // These change under the partition lock alone, and may have since `begin_switch`.
        moved.config = self.config.clone();
        moved.epochs = self.epochs.clone();
        moved.damage = self.damage.clone();
        moved.tombstones_removed_before = self.tombstones_removed_before;
        moved.log_start_offset = self.log_start_offset;
        moved.adopt_retention_record(self);

        moved.dir.set_log_start_offset(&self.topic_partition, self.log_start_offset);
        self.dir.forget_log(&self.topic_partition);
        Some(std::mem::replace(self, moved))
    }

    /// This log on a complete copy of its files in `dir`.
    fn relocated(&self, dir: &Arc<LogDir>) -> Result<Self, Error> {
        let mut log = self.working_copy();
        log.dir = Arc::clone(dir);
        log.path = dir.log_path(&self.topic_partition);

        let active = self.active().base_offset;
        for (base_offset, segment) in &mut *log.segments {
            segment.relocate(dir, &log.path);
            // No writable handle may stay unopened: an append must not open a file under the
            // partition lock, and a late reader would create one that retention has deleted.
            if *base_offset != active && segment.is_durable() {
                segment.close_files();
            } else if segment.has_files {
                segment.open_files()?;
            }
        }

        // The copy is durable, and has no journal markers.
        log.snapshots_unsynced.clear();
        log.forget_markers(log.log_end_offset);
        log.dir_changes = Changes::default();
        log.checksum_changes.changed += 1;
        Ok(log)
    }
}
