//! Checking one segment: verifies its batches, finds its holes, and rebuilds the files that are
//! derived from it. This is the unit of a scrub, and the response to a failed read.
//!
//! The steps only read, so any job of the log may run meanwhile. [`Log::resume_check`] then
//! discards a check whose segment has changed. From there to [`Log::finish_check`], no sync,
//! deletion, swap or truncation may run.

use std::{ops::Range, path::PathBuf, sync::Arc};

use protocol::{
    Offset, Timestamp, TopicId, limit,
    records::{BatchHeader, crc32c},
    variation::Limit,
};

use super::{Log, write_snapshot_file};
use crate::{
    AbortedTxn, Error, Hole, LogDir, Replay,
    checksums::{self, Checksums},
    disk::Mode,
    leader_epoch_cache::{self, LeaderEpochCache},
    offset_index::OffsetEntry,
    partition_metadata,
    producer_snapshot::SnapshotFile,
    replay::replay_batch,
    scan::{Scan, Step},
    segment::{SNAPSHOT, Segment, file_name, indexes_crc, max_record_timestamp, no_timestamp},
    segment_file::SegmentFile,
    sparse_index::IndexEntry as _,
    time_index::TimeEntry,
    txn_index::TxnIndex,
    walk::{EndGap, Found, Walk},
};

/// The size of one read, and about the bytes that one step verifies.
const STEP_BYTES: Limit = limit!(256 << 10, 64..=2048);

/// A check in progress.
#[derive(Debug)]
pub struct SegmentCheck {
    dir: Arc<LogDir>,
    path: PathBuf,
    segment: Segment,
    end_offset: Offset,
    walk: Walk,
    /// The position of reported damage. The check then covers only its surroundings.
    near: Option<u64>,
    is_started: bool,
    /// Whether the segment is the log's first, and its replay needs no producer snapshot.
    may_start_empty: bool,
    /// Whether the replay has the producer state of all batches so far.
    has_producers: bool,
    /// The transactions that the batches so far have aborted.
    aborted: Vec<AbortedTxn>,
    indexes: Indexes,
    /// See [`SegmentCheck::digest`].
    digested: Range<Offset>,
    /// Set for the active segment, whose check includes the partition's other files.
    partition_files: Option<PartitionFiles>,
    rebuilt: Rebuilt,
    outcome: CheckOutcome,
}

/// The findings of a check.
#[derive(Clone, Debug, Default)]
pub struct CheckOutcome {
    /// The holes in the segment.
    pub holes: Vec<Hole>,
    /// The derived files that were damaged, and have been or will be rewritten.
    pub rebuilt_files: Vec<PathBuf>,
    /// The bytes that were read.
    pub bytes: u64,
    /// See [`SegmentCheck::digest`].
    pub digest: u64,
    /// The next segment's base offset; `None` after the active segment.
    pub next_segment: Option<Offset>,
}

/// The content that the log expects in the files that belong to no segment.
#[derive(Debug)]
struct PartitionFiles {
    /// The id in `partition.metadata`.
    topic_id: Option<TopicId>,
    /// The content of `leader-epoch-checkpoint`; `None` if unknown.
    epochs: Option<LeaderEpochCache>,
    /// Whether the log has written `partition.checksums`, and has no change for it since.
    has_checksums: bool,
}

/// The effects of [`SegmentCheck::rebuild`] that the log has to take over.
#[derive(Debug, Default)]
struct Rebuilt {
    indexes_crc: Option<u32>,
    txn_index: Option<TxnIndex>,
    stable_end: Option<Offset>,
    has_next_snapshot: bool,
    has_damaged_epochs: bool,
}

/// The offset index and the time index, as computed from the batches.
#[derive(Debug)]
struct Indexes {
    base_offset: Offset,
    interval_bytes: u64,
    bytes_since_entry: u64,
    offsets: Vec<u8>,
    times: Vec<u8>,
    max: TimeEntry,
    last_time: Timestamp,
}

impl Indexes {
    /// Indexes a batch by the same rules as [`Segment::index_batch`].
    fn add(&mut self, position: u64, header: &BatchHeader) {
        let offset = header.last_offset();
        if max_record_timestamp(header) > self.max.timestamp {
            self.max = TimeEntry { timestamp: header.max_timestamp, offset };
        }

        if self.bytes_since_entry > self.interval_bytes
            && let Ok(position) = position.try_into()
        {
            OffsetEntry { offset, position }.encode(self.base_offset, &mut self.offsets);
            self.add_time_entry();
            self.bytes_since_entry = 0;
        }
        self.bytes_since_entry += header.size_in_bytes() as u64;
    }

    fn add_time_entry(&mut self) {
        if self.max.timestamp > self.last_time {
            self.last_time = self.max.timestamp;
            self.max.encode(self.base_offset, &mut self.times);
        }
    }
}

impl Log {
    /// Starts the next check that a failed read or an unverified index has scheduled. Reported
    /// damage comes first.
    pub fn begin_due_check(&self) -> Option<SegmentCheck> {
        let suspects = &self.damage.suspects;
        let (base_offset, near) = suspects.iter().min_by_key(|(_, near)| near.is_none())?;
        let segment = self.segments.get(base_offset)?;
        Some(self.check_of(segment, &segment.log.reopened(Mode::Read), *near))
    }

    /// Starts a check of the segment that contains `offset`. It reads from the device, and leaves
    /// the page cache alone.
    #[must_use]
    pub fn begin_scrub(&self, offset: Offset) -> SegmentCheck {
        let segment = &self.segments[&self.floor_base_offset(offset)];
        self.check_of(segment, &segment.log.uncached(), None)
    }

    /// The base offset of the first segment from `from` on that was not verified since `since`.
    #[must_use]
    pub fn segment_to_scrub(&self, from: Offset, since: Timestamp) -> Option<Offset> {
        let mut segments = self.segments.range(from..).map(|(_, segment)| segment);
        let due = segments.find(|segment| {
            segment.size > 0
                && segment.verified_at < since
                && !self.has_holes_in(segment.base_offset)
        });
        due.map(|segment| segment.base_offset)
    }

    /// A new check that reads `segment` through the handle `log`.
    fn check_of(
        &self,
        segment: &Segment,
        log: &Arc<SegmentFile>,
        near: Option<u64>,
    ) -> SegmentCheck {
        let base_offset = segment.base_offset;
        let end_offset = self.segment_end_offset(base_offset);
        let walk = Walk::new(segment, log, end_offset, self.end_gap_of(segment))
            .with_epochs(&self.epochs, STEP_BYTES.get());

        SegmentCheck {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            segment: Segment::clone(segment),
            end_offset,
            walk,
            near,
            is_started: false,
            may_start_empty: base_offset == self.first_base_offset()
                && self.may_replay_from_empty(),
            has_producers: false,
            aborted: Vec::new(),
            indexes: Indexes {
                base_offset,
                interval_bytes: self.config.index_interval_bytes.into(),
                bytes_since_entry: 0,
                offsets: Vec::new(),
                times: Vec::new(),
                max: no_timestamp(base_offset),
                last_time: Timestamp::default(),
            },
            digested: Offset(0)..Offset(0),
            partition_files: None,
            rebuilt: Rebuilt::default(),
            outcome: CheckOutcome::default(),
        }
    }

    /// Brings a check that has reached its end up to date. The caller then steps it to its new end,
    /// and calls [`SegmentCheck::rebuild`]. Returns false if the segment was replaced or truncated
    /// meanwhile.
    #[must_use]
    pub fn resume_check(&self, check: &mut SegmentCheck) -> bool {
        let base_offset = check.segment.base_offset;
        let Some(segment) = self.segments.get(&base_offset) else { return false };
        if segment.content != check.segment.content {
            return false;
        }

        // The segment may have grown, or have been rolled, since the check began.
        check.segment = Segment::clone(segment);
        check.end_offset = self.segment_end_offset(base_offset);
        if check.outcome.holes.is_empty() && check.is_whole() {
            check.walk.extend(segment.size, check.end_offset, &self.epochs);
        }
        check.outcome.next_segment =
            self.segments.range(base_offset.plus(1)..).next().map(|(next, _)| *next);

        let is_active = check.outcome.next_segment.is_none();
        check.partition_files = if is_active {
            Some(PartitionFiles {
                topic_id: self.topic_id,
                epochs: self.checkpointed_epochs.clone(),
                has_checksums: self.checksum_changes.synced > 0 && !self.has_unwritten_checksums(),
            })
        } else {
            None
        };
        true
    }

    /// Applies a check after [`SegmentCheck::rebuild`]. Sync the log if it has rebuilt files, and
    /// otherwise [write the checksums](Log::begin_checksums).
    pub fn finish_check(&mut self, check: &mut SegmentCheck, now: Timestamp) -> CheckOutcome {
        let base_offset = check.segment.base_offset;
        let outcome = std::mem::take(&mut check.outcome);

        // A partial check does not replace a scheduled check of the whole segment.
        let scheduled = self.damage.suspects.get(&base_offset);
        if scheduled.is_some_and(|near| check.is_whole() || near.is_some()) {
            self.damage.suspects.remove(&base_offset);
        }
        self.add_holes(outcome.holes.iter().cloned());

        // Only a whole check without holes has verified the segment and rebuilt its files.
        if !check.is_whole() || !outcome.holes.is_empty() {
            return outcome;
        }
        let Some(segment) = self.segments.get_mut(&base_offset) else { return outcome };
        segment.end_gap = EndGap::Accepted;
        segment.verified_at = now;

        let rebuilt = std::mem::take(&mut check.rebuilt);
        if rebuilt.indexes_crc.is_some() {
            segment.adopt_rebuilt_indexes(rebuilt.indexes_crc, check.indexes.max);
        }
        if let Some(txn_index) = rebuilt.txn_index {
            segment.txn_index.adopt_rebuilt(txn_index, check.end_offset);
        }
        segment.txn_index.stable_end = rebuilt.stable_end;

        // Without holes, the check lacks the producer state only if the snapshot at the segment's
        // start is missing or damaged.
        if !check.has_producers {
            self.snapshots.remove(&base_offset);
        }
        if rebuilt.has_next_snapshot
            && let Some(next_segment) = outcome.next_segment
        {
            self.snapshots.insert(next_segment);
        }

        // The next sync rewrites a leader epoch checkpoint whose content is unknown.
        if rebuilt.has_damaged_epochs {
            self.checkpointed_epochs = None;
        }
        self.checksum_changes.changed += 1;
        outcome
    }
}

impl SegmentCheck {
    /// Makes [`CheckOutcome::digest`] cover the batches that start in `offsets`. It is the wrapping
    /// sum of a hash of each batch's base offset, leader epoch and CRC.
    pub fn digest(&mut self, offsets: Range<Offset>) {
        self.digested = offsets;
    }

    /// Whether the check reads the whole segment.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.near.is_none()
    }

    /// Verifies the next batches, and returns their size; `None` at the end. `replay` must be new
    /// at the first step, and the same afterwards. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn step(&mut self, replay: &mut dyn Replay) -> Result<Option<u64>, Error> {
        if !self.is_started {
            self.is_started = true;
            self.start(replay)?;
        }

        let start = self.walk.position();
        while self.walk.position() - start < STEP_BYTES.get() as u64 && !self.has_passed_damage() {
            match self.walk.next()? {
                Found::Batch(position, header) => self.add_batch(position, &header, replay)?,
                Found::Hole(hole) => {
                    self.has_producers = false;
                    self.outcome.holes.push(hole);
                }
                Found::End => break,
            }
        }

        let bytes = self.walk.position() - start;
        self.outcome.bytes += bytes;
        Ok((bytes > 0).then_some(bytes))
    }

    /// A batch that a read has reported may be the victim of a damaged neighbour, so one step's
    /// worth of batches after it is checked too.
    fn has_passed_damage(&self) -> bool {
        self.near.is_some_and(|near| self.walk.position() > near + STEP_BYTES.get() as u64)
    }

    /// Seeks to the reported damage or, for a whole check, loads the producer state at the
    /// segment's start.
    fn start(&mut self, replay: &mut dyn Replay) -> Result<(), Error> {
        if let Some(near) = self.near {
            return self.walk.seek(|entry| u64::from(entry.position) < near);
        }

        let snapshot =
            SnapshotFile::read(&self.dir, self.snapshot_file(self.segment.base_offset).path())?;
        self.has_producers = snapshot.is_some() || self.may_start_empty;
        match snapshot {
            Some(snapshot) => snapshot.replay(replay)?,
            None => replay.snapshot(&mut std::iter::empty()),
        }
        Ok(())
    }

    fn add_batch(
        &mut self,
        position: u64,
        header: &BatchHeader,
        replay: &mut dyn Replay,
    ) -> Result<(), Error> {
        self.indexes.add(position, header);

        if self.digested.contains(&header.base_offset) {
            let fields =
                [header.base_offset.0, header.partition_leader_epoch.0.into(), header.crc.into()];
            let hash = crc32c(fields.map(i64::to_be_bytes).as_flattened());
            self.outcome.digest = self.outcome.digest.wrapping_add(hash.into());
        }

        if self.has_producers {
            let aborted = replay_batch(&mut self.walk, position, header, replay)?;
            self.aborted.extend(aborted);
        }
        Ok(())
    }

    fn snapshot_file(&self, offset: Offset) -> Arc<SegmentFile> {
        SegmentFile::readable(&self.dir, self.path.join(file_name(offset, SNAPSHOT)))
    }

    /// Replaces the derived files that do not match the batches. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn rebuild(&mut self, replay: &dyn Replay) -> Result<(), Error> {
        self.create_missing_files()?;

        // The other files can be derived only from all of the segment's batches.
        if !self.is_whole() || !self.outcome.holes.is_empty() {
            return Ok(());
        }

        self.dir.before_write()?;
        let mut has_written = false;

        // The index files are complete only once the segment is closed and synced.
        if self.outcome.next_segment.is_some() && self.segment.is_durable() {
            has_written |= self.rebuild_indexes()?;
        }
        if self.has_producers {
            has_written |= self.rebuild_txn_index()?;
            has_written |= self.rebuild_snapshot(replay)?;
        }
        self.check_partition_files()?;

        if has_written {
            self.dir.sync_dir(&self.path)?;
        }
        Ok(())
    }

    /// Creates the partition's directory and the active segment's files, if they were deleted, so
    /// that the log can be appended to, rolled and repaired. Their lost content stays a hole.
    fn create_missing_files(&self) -> Result<(), Error> {
        let disk = self.dir.disk();
        if !self.dir.check(&self.path, disk.exists(&self.path))? {
            self.dir.before_write()?;
            self.dir.check(&self.path, disk.create_dir_all(&self.path))?;
            self.dir.sync_dir(self.dir.path())?;
        }

        let segment = &self.segment;
        let is_active = self.outcome.next_segment.is_none();
        if !is_active || !segment.has_files {
            return Ok(());
        }

        for file in [&segment.log, segment.offset_index.file(), segment.time_index.file()] {
            if !self.dir.check(file.path(), disk.exists(file.path()))? {
                self.dir.before_write()?;
                file.reopened(Mode::Write).open()?;
                self.dir.sync_dir(&self.path)?;
            }
        }
        Ok(())
    }

    /// Replaces the offset index and the time index, if they differ from the computed ones. Returns
    /// whether it has written a file.
    fn rebuild_indexes(&mut self) -> Result<bool, Error> {
        // As at a roll, the time index ends with the segment's largest timestamp.
        self.indexes.add_time_entry();
        let Indexes { offsets, times, .. } = &self.indexes;

        let offset_file = self.segment.offset_index.file();
        let time_file = self.segment.time_index.file();
        let found_offsets = offset_file.read_all()?;
        let found_times = time_file.read_all()?;

        // A difference alone is no damage: an intact index differs too if the log was reopened, or
        // `index.interval.bytes` has changed.
        let contradicts_crc = self
            .segment
            .indexes_crc
            .is_some_and(|crc| crc != indexes_crc(&found_offsets, &found_times));
        // A crash between the two replacements leaves an intact time index under an outdated CRC.
        let is_damaged = contradicts_crc
            && (found_offsets != *offsets || !self.is_valid_time_index(&found_times)?);

        let mut has_written = false;
        let indexes = [(offset_file, &found_offsets, offsets), (time_file, &found_times, times)];
        for (file, found, expected) in indexes {
            if found == expected {
                continue;
            }

            // The test above relies on the offset index being replaced first, also after a crash.
            if has_written {
                self.dir.sync_dir(&self.path)?;
            }
            file.replace_with(expected)?;
            has_written = true;
            if is_damaged {
                self.outcome.rebuilt_files.push(file.path().to_owned());
            }
        }

        self.rebuilt.indexes_crc = Some(indexes_crc(offsets, times));
        Ok(has_written)
    }

    /// Whether each entry was the segment's largest timestamp at its offset, and the last one still
    /// is.
    fn is_valid_time_index(&self, mut index: &[u8]) -> Result<bool, Error> {
        let mut scan = Scan::new(&self.segment.log, 0, self.segment.size);
        let mut max = Timestamp::default();
        let mut is_max_indexed = true;

        // The index is sparse: each new maximum is either its next entry, or is left out.
        while let Step::Batch(_, header) = scan.next()? {
            if max_record_timestamp(&header) > max {
                max = header.max_timestamp;
                let mut entry = Vec::new();
                TimeEntry { timestamp: max, offset: header.last_offset() }
                    .encode(self.segment.base_offset, &mut entry);

                let rest = index.strip_prefix(&entry[..]);
                is_max_indexed = rest.is_some();
                index = rest.unwrap_or(index);
            }
        }
        Ok(is_max_indexed && index.is_empty())
    }

    /// Replaces a transaction index that is damaged or not verified. Returns whether it did.
    fn rebuild_txn_index(&mut self) -> Result<bool, Error> {
        // A verified index stays, because compacted batches no longer show where a transaction
        // began.
        let mut index = self.segment.txn_index.clone();
        let is_intact = index.is_file_intact()?;
        if index.is_verified && is_intact {
            return Ok(false);
        }

        if !is_intact {
            self.outcome.rebuilt_files.push(index.file().path().to_owned());
        }
        index.replace(&self.dir, &self.aborted)?;
        self.rebuilt.txn_index = Some(index);
        Ok(true)
    }

    /// Writes the producer snapshot at a closed segment's end, unless a valid one exists. Returns
    /// whether it did.
    fn rebuild_snapshot(&mut self, replay: &dyn Replay) -> Result<bool, Error> {
        let Some((next, producers)) = self.outcome.next_segment.zip(replay.state()) else {
            return Ok(false);
        };

        let open_txn_starts =
            producers.open_entries().into_iter().filter_map(|entry| entry.current_txn_first_offset);
        self.rebuilt.stable_end = Some(open_txn_starts.min().unwrap_or(next));
        self.rebuilt.has_next_snapshot = true;

        let file = self.snapshot_file(next);
        if SnapshotFile::read(&self.dir, file.path())?.is_some() {
            return Ok(false);
        }

        // A missing or empty snapshot is written too, but is not reported as damage.
        let is_damaged = self.dir.disk().file_len(file.path()).is_ok_and(|len| len > 0);
        if is_damaged {
            self.outcome.rebuilt_files.push(file.path().to_owned());
        }
        write_snapshot_file(&self.dir, file.path().to_owned(), &*producers)?.sync()?;
        Ok(true)
    }

    /// Compares the partition's small files with memory. A wrong `partition.metadata` is rewritten
    /// at once. The next sync rewrites the leader epoch checkpoint and the checksums.
    fn check_partition_files(&mut self) -> Result<(), Error> {
        let Some(expected) = &self.partition_files else { return Ok(()) };
        let file = |name| SegmentFile::readable(&self.dir, self.path.join(name));
        let metadata = file(partition_metadata::FILE_NAME);
        let checkpoint = file(leader_epoch_cache::FILE_NAME);

        if let Some(topic_id) = expected.topic_id {
            let found = partition_metadata::parse(metadata.path(), &metadata.read_all()?).ok();
            if found != Some(topic_id) {
                self.dir.write_partition_metadata(&self.path, topic_id)?;
                self.outcome.rebuilt_files.push(metadata.path().to_owned());
            }
        }

        if let Some(epochs) = &expected.epochs
            && epochs.latest().is_some()
        {
            let found = LeaderEpochCache::parse(checkpoint.path(), &checkpoint.read_all()?).ok();
            if found.as_ref() != Some(epochs) {
                self.rebuilt.has_damaged_epochs = true;
                self.outcome.rebuilt_files.push(checkpoint.path().to_owned());
            }
        }

        if expected.has_checksums && Checksums::read(&self.dir, &self.path)?.is_none() {
            self.outcome.rebuilt_files.push(self.path.join(checksums::FILE_NAME));
        }
        Ok(())
    }
}
