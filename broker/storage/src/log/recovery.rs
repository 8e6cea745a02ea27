//! Opening an existing log, and log recovery.
//!
//! After a clean shutdown only the last segment is read. After an unclean one, the batches above
//! the recovery point are validated, and the log is truncated at the first that is torn, missing or
//! has a wrong offset. Data below the recovery point was durable. If it is corrupt the log fails to
//! open, because truncating there would turn one damaged batch into the loss of all later ones.
//!
//! Recovery is idempotent, so it may be interrupted at any point. It waits for the device only to
//! remove records or to rebuild indexes. Otherwise it leaves the log as unsynced as it found it: see
//! [`super::recovery_sync`].

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use protocol::{Offset, Timestamp, TopicId, TopicPartition, bug, sometimes};

use super::{Log, offset_validator::OffsetValidator, swap};
use crate::{
    Error, LogConfig, LogDir, Replay,
    disk::{TEMPORARY_SUFFIX, read_file},
    leader_epoch_cache::{self, EpochEntry, LeaderEpochCache},
    scan::{Scan, Step},
    segment::{INDEX, LOG, SNAPSHOT, Segment, TIME_INDEX, corrupt, file_name, parse_file_name},
    txn_index,
};

/// The files in a partition directory, by base offset.
#[derive(Debug, Default)]
struct Files {
    logs: BTreeSet<Offset>,
    /// The segments that lack their offset index or time index.
    without_index: BTreeSet<Offset>,
    txn_indexes: BTreeSet<Offset>,
    snapshots: BTreeSet<Offset>,
}

impl Files {
    /// Lists the directory, and cleans up after a crash: completes its swaps, and removes temporary
    /// files and orphaned indexes.
    fn list(dir: &Arc<LogDir>, path: &Path) -> Result<Self, Error> {
        let names = swap::finish_interrupted(dir, path)?;
        let mut files = Self::default();
        for name in &names {
            let Some((base_offset, extension)) = parse_file_name(name) else {
                if name.ends_with(TEMPORARY_SUFFIX) {
                    Self::remove(dir, &path.join(name))?;
                }
                continue;
            };
            let log = file_name(base_offset, LOG);
            match extension {
                LOG => {
                    files.logs.insert(base_offset);
                    let has = |extension| names.contains(&file_name(base_offset, extension));
                    if !has(INDEX) || !has(TIME_INDEX) {
                        files.without_index.insert(base_offset);
                    }
                }
                SNAPSHOT => {
                    files.snapshots.insert(base_offset);
                }
                INDEX | TIME_INDEX | txn_index::EXTENSION if !names.contains(&log) => {
                    Self::remove(dir, &path.join(name))?;
                }
                txn_index::EXTENSION => {
                    files.txn_indexes.insert(base_offset);
                }
                _ if name.ends_with(TEMPORARY_SUFFIX) => Self::remove(dir, &path.join(name))?,
                _ => {}
            }
        }
        Ok(files)
    }

    fn remove(dir: &LogDir, path: &Path) -> Result<(), Error> {
        dir.before_write()?;
        dir.check(path, dir.disk().remove_file(path))
    }
}

impl Log {
    pub(crate) fn open(
        dir: &Arc<LogDir>,
        partition: TopicPartition,
        topic_id: Option<TopicId>,
        config: LogConfig,
        now: Timestamp,
        replay: &mut dyn Replay,
    ) -> Result<Self, Error> {
        let clean = dir.was_closed_cleanly();
        let path = dir.log_path(&partition);
        let mut files = Files::list(dir, &path)?;
        let start = dir.log_start_offset(&partition).unwrap_or(Offset(0));
        let recovery_point = dir.recovery_point(&partition).unwrap_or(Offset(0));

        let mut log = Self::empty(dir, partition, path, topic_id, config, start, now);
        let mut segments = BTreeMap::new();
        for base_offset in &files.logs {
            let path = log.path.join(file_name(*base_offset, LOG));
            let size = dir.check(&path, dir.disk().file_len(&path))?;
            segments.insert(*base_offset, Segment::closed(dir, &log.path, *base_offset, size, now));
        }
        log.snapshots = std::mem::take(&mut files.snapshots);
        if !segments.is_empty() {
            log.segments = segments;
            log.log_start_offset = start.max(log.first_base_offset());
            log.load_leader_epochs()?;
            let first_scanned =
                if clean { Offset(i64::MAX) } else { log.first_to_scan(recovery_point) };
            let durable_end = if clean { Offset(i64::MAX) } else { recovery_point };
            log.invalidate_txn_indexes(&mut files, durable_end)?;
            log.rebuild_indexes(files.without_index.range(..first_scanned))?;
            if clean {
                log.reopen(recovery_point)?;
            } else {
                log.recover(recovery_point, now)?;
            }
        }
        if !clean && log.log_end_offset < recovery_point && !bug!(RecoveryPointAheadOfSync) {
            let lost = format!(
                "log ends at offset {}, below the recovery point {recovery_point}",
                log.log_end_offset
            );
            return Err(corrupt(&log.active().log, log.active().size, &lost));
        }
        if log.log_end_offset < log.log_start_offset {
            // All remaining records precede the log start offset, so they were deleted before the
            // crash.
            let epoch = log.latest_epoch();
            log.needs_recovery_sync = !clean;
            log.truncate_fully_and_start_at(start, now)?;
            epoch.map_or(Ok(()), |epoch| log.assign_epoch_if_emptied(epoch))?;
        }
        if !clean {
            dir.lower_high_watermark(&log.topic_partition, log.log_end_offset)?;
        }
        log.drop_epochs_without_records();
        log.epochs.truncate_from_start(log.log_start_offset);
        log.remove_snapshots(|log, at| at > log.log_end_offset)?;
        // The transaction indexes must be complete before the sync advances the recovery point.
        let reindex_from =
            log.load_txn_indexes(&files.txn_indexes, (!clean).then_some(recovery_point))?;
        log.replay_and_reindex(replay, reindex_from)?;
        if clean {
            log.sync_dir_entries()?;
        } else {
            // The previous process's changes to the directory may not be durable.
            log.dir_changes.changed += 1;
            log.needs_recovery_sync = true;
            // A log that was copied here must get its real recovery point before a roll enters 0 for
            // it: the gaps that Kafka's cleaner leaves would then look like lost data.
            if log.segments.len() > 1 && dir.recovery_point(&log.topic_partition).is_none() {
                log.make_recovered_durable()?;
            }
        }
        Ok(log)
    }

    /// Loads a log after a clean shutdown.
    fn reopen(&mut self, recovery_point: Offset) -> Result<(), Error> {
        // Find the end first: a rebuilt index would make a corrupt base offset look valid.
        let end = self.find_log_end_offset(recovery_point)?;
        let active = self.active();
        let damaged = (!active.has_valid_indexes()?).then_some(active.base_offset);
        self.rebuild_indexes(damaged.iter())?;
        self.active_mut().activate()?;
        self.log_end_offset = end;
        self.recovery_point = end;
        Ok(())
    }

    /// Finds the log end offset after a clean shutdown.
    fn find_log_end_offset(&self, recovery_point: Offset) -> Result<Offset, Error> {
        let active = self.active();
        let mut validator = OffsetValidator::new(self, active.base_offset, recovery_point);
        let mut scan = active.scan_from(Offset(i64::MAX))?;
        loop {
            let position = scan.position();
            match scan.next()? {
                Step::Batch(_, header) => validator
                    .check(&mut scan, position, &header)?
                    .map_err(|reason| corrupt(&active.log, position, &reason))?,
                Step::End => return Ok(validator.end()),
                Step::Invalid(error) => return Err(corrupt(&active.log, position, &error)),
                Step::WouldBlock => unreachable!("a blocking scan always completes"),
            }
        }
    }

    /// Validates the batches above the recovery point, and truncates the log at the first invalid
    /// one.
    fn recover(&mut self, recovery_point: Offset, now: Timestamp) -> Result<(), Error> {
        self.dir.before_write()?;
        let from = self.first_to_scan(recovery_point);
        let scanned: Vec<Offset> = self.segments.range(from..).map(|(base, _)| *base).collect();
        sometimes!("a log is recovered");
        // Keep the epoch that starts at this offset: it may be the only epoch of an emptied log.
        // After a full truncation the recovery point may not be checkpointed yet, hence the first
        // base offset.
        self.epochs.truncate_from_end(recovery_point.max(self.first_base_offset()).plus(1));

        let mut end = from;
        for base_offset in &scanned {
            if !self.may_follow(*base_offset, end) {
                if end < recovery_point && !bug!(RecoveryPointAheadOfSync) {
                    break; // `open` reports this as corruption, so delete nothing.
                }
                sometimes!("recovery drops the segments after a gap");
                self.drop_segments_from(*base_offset)?;
                break;
            }
            let recovered = self.recover_segment(*base_offset, recovery_point, now)?;
            end = recovered.end;
            if recovered.is_truncated {
                self.drop_segments_from(base_offset.plus(1))?;
                break;
            }
        }
        self.log_end_offset = end;
        self.recovery_point = recovery_point.min(end);
        // After a crash the log start offset can be lower than the start of the checkpointed
        // epochs.
        let known_from = self.epochs.earliest().map_or(end, |earliest| earliest.start_offset);
        if known_from > self.log_start_offset {
            self.rebuild_leader_epochs(known_from)?;
        }

        // All scanned segments but the last are closed, so complete their indexes.
        let active = self.active().base_offset;
        for (_, segment) in self.segments.range_mut(from..active) {
            segment.finish_indexes()?;
        }
        Ok(())
    }

    /// Whether a segment at `base_offset` may follow one that ends at `end`. Normally the two are
    /// equal, even in a compacted log, because the cleaner keeps each segment's last batch.
    fn may_follow(&self, base_offset: Offset, end: Offset) -> bool {
        let gap = base_offset.0 - end.0;
        // Kafka's cleaner leaves gaps between segments. Above the recovery point a gap means lost
        // data, unless the log was copied from elsewhere and has no recovery point.
        let recovery_point = self.dir.recovery_point(&self.topic_partition);
        let is_cleaned = recovery_point.is_none_or(|recovery_point| end < recovery_point);
        // A follower also skips ahead when a fetched batch is too far from the base offset for the
        // index. It never leaves an empty segment behind in that case.
        let is_far = gap > i64::from(i32::MAX / 2) && !self.segments.contains_key(&end);
        gap == 0 || (gap > 0 && self.config.compact && (is_cleaned || is_far))
    }

    /// The base offset of the first segment to recover. This includes a segment that ends exactly
    /// at the recovery point: it may have been rolled since, with its indexes not yet synced.
    fn first_to_scan(&self, recovery_point: Offset) -> Offset {
        self.floor_base_offset(recovery_point.plus(-1))
    }

    /// The base offset of the segment that contains `offset`.
    pub(super) fn floor_base_offset(&self, offset: Offset) -> Offset {
        let floor = self.segments.range(..=offset).next_back();
        floor.map_or_else(|| self.first_base_offset(), |(base_offset, _)| *base_offset)
    }

    /// Removes segments, durably.
    fn drop_segments_from(&mut self, base_offset: Offset) -> Result<(), Error> {
        // This decision rests on the directory entries and on the length of the last segment that
        // stays, which may not be durable yet.
        self.dir.sync_dir(&self.path)?;
        if let Some((_, last_kept)) = self.segments.range(..base_offset).next_back() {
            last_kept.log.sync()?;
        }
        for (_, segment) in self.segments.split_off(&base_offset).into_iter().rev() {
            self.remove_segment_files(&segment)?;
        }
        self.sync_dir_entries()
    }

    fn recover_segment(
        &mut self,
        base_offset: Offset,
        recovery_point: Offset,
        now: Timestamp,
    ) -> Result<RecoveredSegment, Error> {
        let mut validator = OffsetValidator::new(self, base_offset, recovery_point);
        let segment =
            self.segments.get_mut(&base_offset).expect("the base offset comes from `segments`");
        let mut scan = segment.begin_recovery(recovery_point, now)?;
        let broken = loop {
            let position = scan.position();
            let header = match scan.next()? {
                Step::Batch(_, header) => header,
                Step::End => break None,
                Step::Invalid(error) => break Some((position, error.to_string())),
                Step::WouldBlock => unreachable!("a blocking scan always completes"),
            };
            if header.next_offset() > recovery_point
                && !bug!(RecoveryTrustsFileLength)
                && let Err(error) = scan.validate(position, &header)?
            {
                break Some((position, error.to_string()));
            }
            if let Err(reason) = validator.check(&mut scan, position, &header)? {
                break Some((position, reason.into()));
            }
            segment.index_batch(position, &header, self.config.index_interval_bytes)?;
            if header.base_offset >= recovery_point {
                self.epochs.assign(header.partition_leader_epoch, header.base_offset);
            }
        };
        let end = validator.end();
        let Some((position, reason)) = broken else {
            return Ok(RecoveredSegment { end, is_truncated: false });
        };
        if end < recovery_point && !bug!(RecoveryPointAheadOfSync) {
            return Err(corrupt(&segment.log, position, &reason));
        }
        // The directory entries may not be durable yet, and this decision rests on them.
        self.dir.sync_dir(&self.path)?;
        sometimes!("recovery truncates a torn tail");
        segment.truncate_to(position, end)?;
        Ok(RecoveredSegment { end, is_truncated: true })
    }

    /// Loads the leader epoch cache. The checkpoint is replaced atomically, so a malformed or
    /// missing one was edited or not copied. The cache is then rebuilt from the batches.
    fn load_leader_epochs(&mut self) -> Result<(), Error> {
        let path = self.path.join(leader_epoch_cache::FILE_NAME);
        let bytes = self.dir.check(&path, read_file(self.dir.disk(), &path))?;
        if let Some(Ok(epochs)) = bytes.map(|bytes| LeaderEpochCache::parse(&path, &bytes)) {
            self.epochs = epochs.clone();
            self.checkpointed_epochs = Some(epochs);
            return Ok(());
        }
        self.checkpointed_epochs = None;
        self.rebuild_leader_epochs(Offset(i64::MAX))
    }

    /// Adds the leader epochs of the batches below `end` to the cache, which must already cover the
    /// rest.
    fn rebuild_leader_epochs(&mut self, end: Offset) -> Result<(), Error> {
        let known = std::mem::take(&mut self.epochs);
        for segment in self.segments.range(..end).map(|(_, segment)| segment) {
            let mut scan = Scan::new(&segment.log, 0, segment.size);
            while let Step::Batch(_, header) = scan.next()?
                && header.base_offset < end
            {
                self.epochs.assign(header.partition_leader_epoch, header.base_offset);
            }
        }
        for EpochEntry { epoch, start_offset } in known.iter() {
            self.epochs.assign(epoch, start_offset);
        }
        Ok(())
    }

    /// Invalidates the transaction indexes of the segments below `end` that have lost another index,
    /// and so may have lost that one too. This must be durable before the other indexes exist again:
    /// after a crash, nothing else would show that the rebuild is incomplete.
    fn invalidate_txn_indexes(&mut self, files: &mut Files, end: Offset) -> Result<(), Error> {
        for base_offset in files.without_index.range(..end) {
            let segment = &self.segments[base_offset];
            if segment.size > 0 {
                self.dir.before_write()?;
                segment.txn_index.invalidate()?;
                self.dir_changes.changed += 1;
                files.txn_indexes.insert(*base_offset);
            }
        }
        self.sync_dir_entries()
    }

    /// Rebuilds damaged or missing indexes, for example after only the `.log` files were copied.
    fn rebuild_indexes<'a>(
        &mut self,
        base_offsets: impl Iterator<Item = &'a Offset>,
    ) -> Result<(), Error> {
        for base_offset in base_offsets {
            let segment = self
                .segments
                .get_mut(base_offset)
                .expect("the base offset comes from the directory listing");
            if segment.size > 0 {
                self.dir.before_write()?;
                segment.rebuild_indexes(self.config.index_interval_bytes)?;
                self.dir_changes.changed += 1;
            }
        }
        Ok(())
    }
}

/// The result of recovering one segment.
struct RecoveredSegment {
    /// The offset after its last batch.
    end: Offset,
    /// Whether an invalid tail was truncated.
    is_truncated: bool,
}
