//! Opening an existing log, and log recovery.
//!
//! After a clean shutdown only the last segment is read. After an unclean one, the journal is
//! replayed, the batches above the recovery point are validated, and a torn last write is
//! truncated. [`super::salvage`] handles any other bad batch.
//!
//! Recovery is idempotent, so it may be interrupted at any point. It waits for the device only to
//! remove records or to rebuild indexes. Otherwise it leaves the log as unsynced as it found it:
//! see [`super::recovery_sync`].

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use protocol::{Offset, Timestamp, TopicId, TopicPartition, bug, records::BatchError, sometimes};

use super::{
    Log, StartReason,
    checksum_job::SyncPromise,
    epoch_check::EpochValidator,
    offset_validator::OffsetValidator,
    start::{self, StoredStart},
    swap,
};
use crate::{
    Error, LogConfig, LogDir, Replay,
    checksums::Checksums,
    disk::TEMPORARY_SUFFIX,
    offset_index::OffsetEntry,
    recent_epochs::RecentEpochs,
    scan::Step,
    segment::{INDEX, LOG, SNAPSHOT, Segment, TIME_INDEX, file_name, parse_file_name},
    segment_file::SegmentFile,
    trash::RESTORED_MARKER,
    txn_index,
    walk::EndGap,
};

/// The files in a partition directory, by base offset.
#[derive(Debug, Default)]
struct Files {
    logs: BTreeSet<Offset>,
    /// The segments that lack their offset index or time index.
    without_index: BTreeSet<Offset>,
    txn_indexes: BTreeSet<Offset>,
    snapshots: BTreeSet<Offset>,
    /// The log start offset and its reason, from the name of the `log-start-*` file.
    start: Option<StoredStart>,
    /// The leader epochs from the name of the `recent-epochs-*` file. There is at most one.
    recent_epochs: Vec<RecentEpochs>,
    /// Whether the log comes from the trash, and was not opened since.
    is_restored: bool,
}

impl Files {
    /// Lists the directory, and cleans up after a crash: completes its swaps, and removes temporary
    /// files and orphaned indexes.
    fn list(dir: &Arc<LogDir>, path: &Path) -> Result<Self, Error> {
        let names = swap::finish_interrupted(dir, path)?;

        let mut files = Self { is_restored: names.contains(RESTORED_MARKER), ..Self::default() };
        for name in &names {
            let Some((base_offset, extension)) = parse_file_name(name) else {
                // The names of these two files also end like that of a temporary file.
                if let start @ Some(_) = start::parse_name(name) {
                    files.start = files.start.max(start);
                } else if let Some(recent) = RecentEpochs::parse(name) {
                    files.recent_epochs.push(recent);
                } else if name.ends_with(TEMPORARY_SUFFIX) {
                    Self::remove(dir, &path.join(name))?;
                }
                continue;
            };

            let has = |extension| names.contains(&file_name(base_offset, extension));
            match extension {
                LOG => {
                    files.logs.insert(base_offset);
                    if !has(INDEX) || !has(TIME_INDEX) {
                        files.without_index.insert(base_offset);
                    }
                }
                SNAPSHOT => {
                    files.snapshots.insert(base_offset);
                }
                INDEX | TIME_INDEX | txn_index::EXTENSION if !has(LOG) => {
                    Self::remove(dir, &path.join(name))?;
                }
                txn_index::EXTENSION => {
                    files.txn_indexes.insert(base_offset);
                }
                _ if name.ends_with(TEMPORARY_SUFFIX) => Self::remove(dir, &path.join(name))?,
                _ => {}
            }
        }

        // If a backup was copied over the log, nothing shows which file belongs to the segments.
        if files.recent_epochs.len() > 1 {
            for recent in std::mem::take(&mut files.recent_epochs) {
                Self::remove(dir, &path.join(recent.file_name()))?;
            }
        }

        // A truncation that restarts the log at a lower offset may have been interrupted. A first
        // segment above that offset then shows no loss, and the follower repeats the truncation.
        if let Some(StoredStart { offset: restart_offset, reason: StartReason::Restarting }) =
            files.start
        {
            let offset = files.logs.first().copied().unwrap_or(restart_offset);
            let reason = StartReason::Restart;
            let job = start::StartJob {
                dir: Arc::clone(dir),
                path: path.to_owned(),
                offset,
                reason,
                former: None,
            };
            job.try_run()?;
            files.start = Some(StoredStart { offset, reason });
        }
        Ok(files)
    }

    fn remove(dir: &LogDir, path: &Path) -> Result<(), Error> {
        dir.before_write()?;
        dir.check(path, dir.disk().remove_file(path))
    }
}

impl Log {
    /// Opens the log in an existing partition directory, and recovers it if necessary. Blocks.
    pub(crate) fn open(
        dir: &Arc<LogDir>,
        partition: TopicPartition,
        topic_id: Option<TopicId>,
        mut config: LogConfig,
        now: Timestamp,
        replay: &mut dyn Replay,
    ) -> Result<Self, Error> {
        let path = dir.log_path(&partition);

        // The journal comes first: the listing removes its markers, with the other temporary files.
        let journaled_end = dir.replay_journal(&partition)?;
        let mut files = Files::list(dir, &path)?;
        let checksums = Checksums::read(dir, &path)?;
        let checksums = checksums.as_ref();

        // Releases before 0.2.0 wrote no checksums, so their absence shows no loss.
        if dir.predates_checksums() && checksums.is_none() && files.recent_epochs.is_empty() {
            config.recovery.is_protected = false;
        }

        let was_closed = dir.was_closed_cleanly() && !files.is_restored;
        // This becomes false if the log turns out to be damaged at its end.
        let mut is_clean = was_closed;

        let StoredStart { offset: stored_start, reason: stored_reason } = files
            .start
            .unwrap_or(StoredStart { offset: Offset(0), reason: StartReason::Checkpoint });
        let mut start = dir.log_start_offset(&partition).unwrap_or(Offset(0)).max(stored_start);
        let recovery_point = dir.recovery_point(&partition).unwrap_or(Offset(0));
        let durable_end = recovery_point.max(journaled_end);

        let mut log = Self::empty(dir, partition, path, topic_id, config, start, now);
        log.stored_start = stored_start;
        log.load_retention_record(checksums);
        log.recent_epochs = files.recent_epochs.pop();
        log.snapshots = std::mem::take(&mut files.snapshots);

        let mut segments = BTreeMap::new();
        for base_offset in &files.logs {
            let path = log.path.join(file_name(*base_offset, LOG));
            let size = dir.check(&path, dir.disk().file_len(&path))?;
            let segment = Segment::closed(dir, &log.path, *base_offset, size, now);
            segments.insert(*base_offset, Box::new(segment));
        }

        if !segments.is_empty() {
            log.segments = super::Segments::new(segments);
            log.apply_checksums(checksums);
            let are_epochs_verified = log.load_leader_epochs(checksums)?;

            // A log start offset that is too high deletes records, so the checkpointed one is
            // compared with the log's own files.
            start = log.confirm_log_start_offset(start);
            if let Some(checksums) = checksums {
                start = log.limit_log_start_offset(start, checksums)?;
            }
            log.log_start_offset = start.max(log.first_base_offset());

            // A first segment above the expected start shows that earlier ones are missing. But
            // Kafka checkpoints no log start offset that equals the first base offset.
            let is_start_exact =
                (is_clean && start > Offset(0)) || log.config.recovery.is_protected;
            let expected_start = match checksums {
                Some(checksums) => Some(checksums.log_start_offset.max(start)),
                None if is_start_exact => Some(start),
                None => None,
            };

            // Recovery reindexes the segments that it scans. This covers the earlier ones.
            let first_scanned =
                if is_clean { Offset(i64::MAX) } else { log.first_to_scan(recovery_point) };
            let indexed_end = if is_clean { Offset(i64::MAX) } else { recovery_point };
            log.invalidate_txn_indexes(&mut files, indexed_end)?;
            log.rebuild_indexes(files.without_index.range(..first_scanned))?;

            if is_clean {
                is_clean = log.reopen(recovery_point, now)?;
            } else {
                log.recover(recovery_point, durable_end, now)?;
            }

            log.find_holes(checksums, expected_start)?;
            if !are_epochs_verified || log.has_outgrown_epochs(checksums, recovery_point)? {
                log.check_leader_epochs()?;
                log.correct_rebuilt_last_epoch()?;
            }
            log.correct_rebuilt_epochs()?;
        } else if let Some(checksums) = checksums
            && checksums.is_synced_before_acks
            && checksums.segments.iter().all(|segment| segment.size == 0)
        {
            // A log has no segment file before its first record, so nothing is lost.
            log.synced_before_acks = SyncPromise::Kept;
        }

        let is_end_intact = log.check_end(checksums, durable_end, was_closed)?;
        is_clean &= is_end_intact;

        if log.log_end_offset < log.log_start_offset {
            // All remaining records precede the log start offset, so they were deleted before the
            // crash. The emptied log keeps its last epoch, to detect divergence from its leader.
            let latest_epoch = log.latest_epoch();
            log.needs_recovery_sync = !is_clean;
            log.truncate_fully_and_start_at(start, now)?;
            if let Some(epoch) = latest_epoch {
                log.assign_epoch_if_emptied(epoch)?;
            }
        }

        // The checkpointed high watermark must not cover the records that replace lost ones.
        if !is_clean {
            dir.lower_high_watermark(&log.topic_partition, log.log_end_offset)?;
        }

        if log.log_start_offset == stored_start {
            log.start_reason = stored_reason;
        }
        // The checkpoint may lag the deletion of segments. After a clean shutdown, those segments
        // would count as lost.
        if log.log_start_offset > dir.log_start_offset(&log.topic_partition).unwrap_or_default() {
            dir.set_log_start_offset(&log.topic_partition, log.log_start_offset);
        }

        log.drop_epochs_without_records();
        log.epochs.truncate_from_start(log.log_start_offset);

        log.note_unconfirmed_last_batch(checksums, was_closed)?;
        log.refresh_recent_epochs()?;

        // Rebuild the producer state. The transaction indexes must be complete before a sync
        // advances the recovery point.
        log.remove_snapshots(|log, offset| offset > log.log_end_offset)?;
        let recovered_from =
            if is_clean { None } else { Some(recovery_point.min(log.log_end_offset)) };
        if let Some(recovered_from) = recovered_from {
            log.remove_torn_snapshots(recovered_from)?;
        }
        // A log from the trash may have been written by this process.
        let bound = dir.previous_arrival_bound().filter(|_| !files.is_restored);
        log.recover_retention_record(checksums, recovered_from, bound.unwrap_or(now).min(now));
        let reindex = log.load_txn_indexes(&files.txn_indexes, checksums, recovered_from)?;
        log.replay_and_reindex(replay, &reindex)?;

        if files.is_restored {
            log.remove_file(&log.path.join(RESTORED_MARKER))?;
        }
        if is_clean {
            log.sync_dir_entries()?;
        } else {
            log.require_recovery_sync(recovery_point)?;
        }
        Ok(log)
    }

    /// Records the last batch if nothing confirms its leader epoch.
    fn note_unconfirmed_last_batch(
        &mut self,
        checksums: Option<&Checksums>,
        was_closed: bool,
    ) -> Result<(), Error> {
        // A doubt about the last batch's leader epoch is a doubt about the log's end. That matters
        // only after a clean shutdown: after a crash, the replicas' logs are compared anyway.
        self.damage.unconfirmed_batch = self.unconfirmed_last_batch(checksums)?.map(Box::new);
        self.damage.is_end_unconfirmed |= self.damage.unconfirmed_batch.is_some()
            && was_closed
            && self.config.recovery.is_protected;
        Ok(())
    }

    /// Records the files that the next sync of a recovered log has to cover. Runs that sync at once
    /// only for a log that was copied here.
    fn require_recovery_sync(&mut self, recovery_point: Offset) -> Result<(), Error> {
        // The previous process's last snapshots and changes to the directory may not be durable.
        self.dir_changes.changed += 1;
        let paths =
            self.snapshots.range(recovery_point..).map(|offset| self.snapshot_path(*offset));
        self.snapshots_unsynced =
            paths.map(|path| SegmentFile::writable(&self.dir, path)).collect();
        self.needs_recovery_sync = true;

        // A log that was copied here must get its real recovery point before a roll checkpoints 0
        // for it: the gaps that Kafka's cleaner leaves would then look like lost data.
        if self.segments.len() > 1 && self.dir.recovery_point(&self.topic_partition).is_none() {
            self.make_recovered_durable()?;
        }
        Ok(())
    }

    /// Compares the log's end with the files that record it. Returns false if the log has lost
    /// records there.
    fn check_end(
        &mut self,
        checksums: Option<&Checksums>,
        mut durable_end: Offset,
        was_closed: bool,
    ) -> Result<bool, Error> {
        let dir = &self.dir;
        let partition = &self.topic_partition;
        let end = self.log_end_offset.max(self.log_start_offset);
        let is_in_doubt = dir.take_recovery_point_doubt(partition);

        if was_closed && self.config.recovery.is_protected {
            // A clean shutdown checkpoints each log's high watermark, and its end unless that is 0.
            self.damage.is_end_unconfirmed =
                is_in_doubt || durable_end != end || dir.high_watermark(partition).is_none();

            // Without a reliable recovery point, the checksums and the high watermark still show
            // how far the log reached.
            if self.damage.is_end_unconfirmed || end == Offset(0) {
                let last_entry = checksums.and_then(|checksums| checksums.segments.last());
                let checksummed_end = last_entry.map(|entry| entry.end_offset);
                let recorded_end = checksummed_end.max(dir.high_watermark(partition));
                durable_end = durable_end.max(recorded_end.unwrap_or_default());
            }
            if self.damage.is_end_unconfirmed {
                self.checkpoint_recovery_point();
            }
        }

        if end >= durable_end || bug!(RecoveryPointAheadOfSync) {
            return Ok(true);
        }

        self.damage.lost_tail = Some(Box::new(end..durable_end));
        dir.before_write()?;
        // The whole directory may be an older copy, which is less compacted.
        dir.lower_cleaner_offset(partition, end.min(self.tombstones_removed_before))?;
        dir.lower_recovery_point(partition, end)?;
        self.set_synced_before_acks(false);
        Ok(false)
    }

    /// Returns the log start offset, which is at least `confirmed`.
    ///
    /// The checkpoint may claim a higher one that its checksummed copy does not confirm. That claim
    /// counts only up to the start of the leader epoch checkpoint, whose first entry begins at the
    /// log start offset.
    fn confirm_log_start_offset(&self, confirmed: Offset) -> Offset {
        let Some(claimed) = self.dir.take_unconfirmed_log_start_offset(&self.topic_partition)
        else {
            return confirmed;
        };

        // An earlier recovery may have refused the claim, and then dropped an empty log's epochs.
        let has_records = self.all_segments().any(|segment| segment.size > 0);
        let without_epochs = if has_records { claimed } else { confirmed };
        let epochs_start =
            self.epochs.earliest().map_or(without_epochs, |earliest| earliest.start_offset);

        let start = claimed.min(epochs_start).max(confirmed);
        self.dir.set_log_start_offset(&self.topic_partition, start);
        start
    }

    /// Limits the checkpointed log start offset `start` to the highest that the log's files record.
    ///
    /// The checkpoint knows a log only by name, so its entry may be that of a former topic. It
    /// therefore deletes no records unless a file of the log agrees. Releases before 0.3.0 recorded
    /// the start only there, so their entry counts, and is stored in the log's directory for later starts.
    fn limit_log_start_offset(
        &mut self,
        start: Offset,
        checksums: &Checksums,
    ) -> Result<Offset, Error> {
        let epochs_start =
            self.epochs.earliest().map(|earliest| earliest.start_offset).unwrap_or_default();
        let recorded = self
            .stored_start
            .max(checksums.log_start_offset)
            .max(epochs_start)
            .max(self.first_base_offset());
        if start <= recorded {
            return Ok(start);
        }

        // Later releases leave at least one of these two files in a log whose start has advanced.
        let is_of_old_release = self.recent_epochs.is_none()
            && self.stored_start == Offset(0)
            && self.all_segments().any(|segment| segment.size > 0);
        if is_of_old_release || !self.config.recovery.is_protected {
            self.log_start_offset = start;
            self.try_store_start()?;
            return Ok(start);
        }

        self.dir.before_write()?;
        self.dir.lower_log_start_offset(&self.topic_partition, recorded)?;
        Ok(recorded)
    }

    /// Loads a log after a clean shutdown. Returns false if its last segment is damaged, and was
    /// recovered as after a crash.
    fn reopen(&mut self, recovery_point: Offset, now: Timestamp) -> Result<bool, Error> {
        // Find the end first: a rebuilt index would make a corrupt base offset look valid.
        let Some(end) = self.find_log_end_offset(recovery_point)? else {
            // After a clean shutdown, every batch is durable and its leader epoch is checkpointed.
            let epochs_end = Offset(i64::MAX);
            let durable_end = Offset(i64::MAX);
            let base_offset = self.active().base_offset;
            let index = self.active().offset_index.view().entries()?;
            let salvaged =
                self.salvage_segment(base_offset, index, epochs_end, durable_end, now)?;

            self.log_end_offset = salvaged.end;
            self.recovery_point = recovery_point.min(salvaged.end);
            return Ok(false);
        };

        // Closing the log made the segment's largest timestamp the last entry of its time index.
        let active = self.active();
        let last_indexed_timestamp =
            active.time_index.view().last()?.map(|entry| entry.timestamp).unwrap_or_default();
        let is_time_index_truncated = active
            .cached_max_timestamp()
            .is_some_and(|max| max.timestamp != last_indexed_timestamp);
        let is_damaged = is_time_index_truncated || !active.has_valid_indexes()?;
        if is_damaged {
            let base_offset = active.base_offset;
            self.rebuild_indexes(std::iter::once(&base_offset))?;
        }

        self.active_mut().activate()?;
        self.log_end_offset = end;
        self.recovery_point = end;
        Ok(true)
    }

    /// Finds the log end offset after a clean shutdown. `None` if the end of the log is damaged.
    fn find_log_end_offset(&self, recovery_point: Offset) -> Result<Option<Offset>, Error> {
        let active = self.active();
        let mut validator = OffsetValidator::new(self, active.base_offset, recovery_point);

        // The scan starts at the last entry of the offset index.
        let mut scan = active.scan_from(Offset(i64::MAX))?;
        loop {
            let position = scan.position();
            let header = match scan.next()? {
                Step::Batch(_, header) => header,
                Step::End => return Ok(Some(validator.end())),
                Step::Invalid(_) => return Ok(None),
                Step::WouldBlock => unreachable!("a blocking scan always completes"),
            };

            // The last batch should end at the recovery point. If it does not, only its CRC shows
            // whether its last offset or the checkpoint is wrong.
            let is_in_doubt =
                scan.position() == active.size && header.next_offset() != recovery_point;
            if is_in_doubt && scan.validate(position, &header)?.is_err() {
                return Ok(None);
            }
            if validator.check(&mut scan, position, &header)?.is_err() {
                return Ok(None);
            }
        }
    }

    /// Validates the batches above the recovery point, and truncates a torn last write.
    fn recover(
        &mut self,
        recovery_point: Offset,
        durable_end: Offset,
        now: Timestamp,
    ) -> Result<(), Error> {
        self.dir.before_write()?;
        let from = self.first_to_scan(recovery_point);
        let scanned: Vec<Offset> = self.segments.range(from..).map(|(base, _)| *base).collect();
        sometimes!("a log is recovered");

        // The scan assigns the epochs above the recovery point again. Keep the epoch that starts
        // exactly there: it may be the only epoch of an emptied log. After a full truncation the
        // recovery point may not be checkpointed yet, hence the first base offset.
        self.epochs.truncate_from_end(recovery_point.max(self.first_base_offset()).plus(1));

        let durable_end = if bug!(RecoveryPointAheadOfSync) { Offset(0) } else { durable_end };
        let mut end = from;
        for base_offset in &scanned {
            // The log must be a prefix of the appended records, so it ends at an unsynced gap.
            if end >= durable_end && !self.may_follow(*base_offset, end) {
                sometimes!("recovery drops the segments after a gap");
                self.drop_segments_from(*base_offset)?;
                break;
            }

            // Recovery drops the index entries, which may be the only way past damage.
            let index = self.segments[base_offset].offset_index.view().entries()?;
            let recovered =
                self.recover_segment(*base_offset, &index, recovery_point, durable_end, now)?;

            // If the later segments have to stay, a gap before them is a hole, not the log's end.
            let next = scanned.iter().find(|next| *next > base_offset);
            let has_gap = recovered.as_ref().zip(next).is_some_and(|(recovered, next)| {
                recovered.end < *next
                    && !self.may_follow(*next, recovered.end)
                    && self.keeps_segments_after(*base_offset)
            });
            if has_gap {
                self.set_end_gap(*base_offset, EndGap::Lost);
            }

            // A segment that is damaged, or may lack synced records, takes a second, full pass.
            let is_complete = |end: Offset| (end >= durable_end && !has_gap) || next == Some(&end);
            let recovered = match recovered {
                Some(recovered) if is_complete(recovered.end) => recovered,
                _ => self.salvage_segment(*base_offset, index, recovery_point, durable_end, now)?,
            };
            if !self.has_holes_in(*base_offset) {
                self.set_end_gap(*base_offset, EndGap::Accepted);
            }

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
        self.truncate_contradicted_batch(durable_end, now)?;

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

    /// Removes the segments from `base_offset` on, durably.
    pub(super) fn drop_segments_from(&mut self, base_offset: Offset) -> Result<(), Error> {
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

    /// Whether later segments have batches that must survive a bad batch in this segment.
    pub(super) fn keeps_segments_after(&self, base_offset: Offset) -> bool {
        // An empty first segment without a recovery point shows that the whole log was being
        // truncated.
        let is_discarded = self.segments[&self.first_base_offset()].size == 0
            && self.dir.recovery_point(&self.topic_partition).unwrap_or_default() == Offset(0);

        self.config.recovery.is_protected
            && !is_discarded
            && self.segments.range(base_offset.plus(1)..).any(|(_, segment)| segment.size > 0)
    }

    /// Validates and reindexes a segment's batches above the recovery point, and truncates a torn
    /// last write. `index` is its offset index before recovery.
    ///
    /// Returns `None` if the segment needs [`Log::salvage_segment`], because it is damaged below
    /// `durable_end` or before the log's last write.
    fn recover_segment(
        &mut self,
        base_offset: Offset,
        index: &[OffsetEntry],
        recovery_point: Offset,
        durable_end: Offset,
        now: Timestamp,
    ) -> Result<Option<RecoveredSegment>, Error> {
        let mut validator = OffsetValidator::new(self, base_offset, recovery_point);
        let mut epochs = EpochValidator::new(self, base_offset.max(recovery_point));
        let has_later_segments = self.keeps_segments_after(base_offset);
        let segment =
            self.segments.get_mut(&base_offset).expect("the base offset comes from `segments`");

        // Reindexing can change intact indexes, and a full disk can keep their new CRC from being
        // stored. The next process would then take them for damaged.
        let keeps_indexes = segment.has_confirmed_indexes()?;
        let mut scan = if keeps_indexes {
            segment.begin_recovery_keeping_indexes(recovery_point, now)?
        } else {
            segment.begin_recovery(recovery_point, now)?
        };
        let first_invalid = loop {
            let position = scan.position();
            let header = match scan.next()? {
                Step::Batch(_, header) => header,
                Step::End => break None,
                Step::Invalid(_) => break Some(position),
                Step::WouldBlock => unreachable!("a blocking scan always completes"),
            };

            // Batches below the recovery point were synced, and are scanned only to reindex them.
            let needs_crc_check =
                header.next_offset() > recovery_point && !bug!(RecoveryTrustsFileLength);
            if needs_crc_check && scan.validate(position, &header)?.is_err() {
                break Some(position);
            }
            if validator.check(&mut scan, position, &header)?.is_err() {
                break Some(position);
            }

            let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
            if keeps_indexes {
                segment.update_timestamps(position, &header);
            } else {
                segment.index_batch(position, &header, self.config.index_interval_bytes)?;
            }
            if header.base_offset >= recovery_point {
                let epoch = header.partition_leader_epoch;
                let successor = || self.successor_epoch(base_offset, scan.peek_epoch()?);
                let is_epoch_valid = epochs.accepts(&header, successor)?;
                if !is_epoch_valid {
                    return Ok(None);
                }
                self.epochs.assign(epoch, header.base_offset);
            }
        };

        let end = validator.end();
        let Some(position) = first_invalid else {
            return Ok(Some(RecoveredSegment { end, is_truncated: false }));
        };

        // The invalid batch is the last write if neither its length field nor the offset index
        // points to a later one.
        let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
        scan.seek(position);
        let may_be_torn =
            matches!(scan.peek()?, Step::Batch(..) | Step::Invalid(BatchError::Truncated { .. }));
        let later_positions = position + 1..segment.size;
        let is_last_write = may_be_torn
            && !scan.skip_damaged()?
            && index.iter().all(|entry| !later_positions.contains(&u64::from(entry.position)));

        // A truncation must lose no synced record, and no intact batch of a protected log.
        let needs_salvage = end < durable_end
            || has_later_segments
            || (self.config.recovery.is_protected && !is_last_write);
        if needs_salvage {
            return Ok(None);
        }

        // The directory entries may not be durable yet, and this decision rests on them.
        self.dir.sync_dir(&self.path)?;
        sometimes!("recovery truncates a torn tail");
        segment.truncate_to(position, end)?;
        Ok(Some(RecoveredSegment { end, is_truncated: true }))
    }

    /// Invalidates the transaction indexes of the segments below `end` that have lost another
    /// index, and so may have lost that one too. This must be durable before the other indexes
    /// exist again: after a crash, nothing else would show that the rebuild is incomplete.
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
pub(super) struct RecoveredSegment {
    /// The offset after its last batch.
    pub(super) end: Offset,
    /// Whether an invalid tail was truncated.
    pub(super) is_truncated: bool,
}
