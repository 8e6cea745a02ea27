//! Repairing a hole with another replica's batches.
//!
//! The damaged segment is written anew, from its good batches and the supplied ones, and then
//! swapped in like a cleaned segment. So nothing is deleted before its replacement is durable.
//!
//! Compacted replicas differ legitimately. One may still have a record whose tombstone the other
//! has removed, so splicing them could revive a deleted key. A hole in the part that either replica
//! has cleaned therefore replaces that whole part, unless the caller knows better.

use std::{collections::BTreeSet, ops::Range, path::PathBuf, sync::Arc};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, limit,
    records::{
        Attributes, BatchHeader, Batches, HEADER_SIZE, Retained, crc32c,
        set_partition_leader_epoch, validate,
    },
    variation::Limit,
};

use super::{
    Log, SwapJob, TruncationWatch, check_epoch,
    given_up::{OpenTransactions, corrected_marker},
    remove_cleaned,
    swap_job::{Part, Repaired, RepairedEpochs},
};
use crate::{
    Error, Hole, LogConfig, LogDir, checksums,
    disk::Mode,
    leader_epoch_cache::LeaderEpochCache,
    offset_index::fits_relative_offset,
    producer_snapshot::SnapshotFile,
    replay::is_marker,
    segment::{ContentId, SNAPSHOT, Segment, file_name},
    walk::{Found, Walk},
};

/// The bytes of good batches that one step copies.
const STEP_BYTES: Limit = limit!(1 << 20, 64..=2048);

/// The new segment is synced after this many bytes, which keeps each sync short.
const UNSYNCED_BYTES_MAX: Limit = limit!(32 << 20, 128..=2048);

/// The next move towards the repair of a hole.
#[derive(Debug)]
pub enum RepairPlan {
    /// The repair can start.
    Ready(Box<Repair>),
    /// The range reaches into the active segment, which has to be rolled first.
    Roll,
    /// The segments have to be synced first.
    Sync,
    /// The log has to catch up with the other replica's cleaned part first.
    CatchUp,
}

/// The outcome of a [`Repair::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// Good batches were copied.
    Copied,
    /// The batches of this range are needed: see [`Repair::supply`] and [`Repair::skip_to`].
    Needs(Range<Offset>),
    /// The new segments are durable: see [`Log::begin_repair_swap`].
    Done,
}

/// One repair. Its steps block, need no lock, and must not overlap with a cleaning round of the
/// log.
#[derive(Debug)]
pub struct Repair {
    dir: Arc<LogDir>,
    path: PathBuf,
    config: LogConfig,
    epochs: LeaderEpochCache,
    /// From the log start offset to the log end offset, when the repair was planned.
    log_offsets: Range<Offset>,
    truncation_watch: TruncationWatch,
    /// The offsets that the new segments cover.
    offsets: Range<Offset>,
    /// The segments to replace.
    originals: Vec<ContentId>,
    replaces_cleaned_part: bool,
    /// The walk over the damaged segment, if its good batches are kept.
    walk: Option<Walk>,
    /// The rest of the hole that is being filled.
    needed: Range<Offset>,
    /// The new segments.
    parts: Vec<Segment>,
    /// The offset after the last new batch.
    end: Option<Offset>,
    /// The leader epochs of the new batches.
    new_epochs: LeaderEpochCache,
    /// Whether `new_epochs` must replace the log's cached epochs in `offsets`.
    has_other_epochs: bool,
    unsynced_bytes: usize,
    /// The leader epoch cache only guesses the epochs of the holes from this offset on.
    guessed_from: Option<Offset>,
    /// The transactions that are open after the new batches; `None` before the first step.
    open: Option<OpenTransactions>,
    /// The producers whose transaction was open after supplied batches, and has no marker since.
    unended: BTreeSet<ProducerId>,
    /// Whether the needed range may have held a transaction marker.
    may_lack_marker: bool,
    /// The batch of the needed range, if it is intact apart from one bit of its leader epoch.
    with_flipped_epoch: Option<Bytes>,
    /// When the operator's decision gave up records of the originals, which then go to the trash.
    discarded_at: Option<Timestamp>,
}

impl Log {
    /// The first hole that ends after `offset`. Unlike [`Log::holes`], this includes damaged bytes
    /// that held no readable record.
    #[must_use]
    pub fn hole_after(&self, offset: Offset) -> Option<Hole> {
        let hole = self.damage.holes.iter().find(|hole| hole.offsets.end > offset)?;
        let start = hole.offsets.start.max(self.log_start_offset).min(hole.offsets.end);
        Some(Hole { offsets: start..hole.offsets.end, ..hole.clone() })
    }

    /// Plans the repair of a hole's segment. If that starts below `cleaned_end`, the whole log up
    /// to there is replaced. Returns `None` if the hole is gone. Does no I/O.
    #[must_use]
    pub fn plan_repair(&self, hole: &Hole, cleaned_end: Offset) -> Option<RepairPlan> {
        // The caller's hole may start elsewhere, because it is limited to the log start offset.
        let is_same =
            |known: &&Hole| known.segment == hole.segment && known.offsets.end == hole.offsets.end;
        let hole = self.damage.holes.iter().find(is_same)?;

        // Splicing two replicas' cleaned parts could revive a deleted key.
        let segment_start = hole.segment_start();
        let replaces_cleaned_part = segment_start < cleaned_end;
        let Range { start, end: least_end } = if replaces_cleaned_part {
            self.first_base_offset().min(self.log_start_offset)..cleaned_end.max(hole.offsets.end)
        } else {
            segment_start..hole.offsets.end.max(segment_start.plus(1))
        };

        // A swap replaces whole segments, which must be closed and durable.
        let Some((&end, _)) = self.segments.range(least_end..).next() else {
            return Some(if least_end <= self.log_end_offset {
                RepairPlan::Roll
            } else {
                RepairPlan::CatchUp
            });
        };
        let originals = || self.segments.range(start..end).map(|(_, segment)| &**segment);
        if end > self.recovery_point || !originals().all(Segment::is_durable) {
            return Some(RepairPlan::Sync);
        }

        // A walk keeps the damaged segment's good batches, and finds the ranges that are needed.
        // Without one, the whole range is needed.
        let kept = if replaces_cleaned_part { None } else { originals().next() };
        let walk = kept.map(|segment| {
            let log = segment.log.reopened(Mode::Read);
            Walk::new(segment, &log, end, self.end_gap_of(segment))
                .with_epochs(&self.epochs, STEP_BYTES.get())
        });
        let needed =
            if walk.is_some() { start..start } else { start.max(self.log_start_offset)..end };

        Some(RepairPlan::Ready(Box::new(Repair {
            dir: Arc::clone(&self.dir),
            path: self.path.clone(),
            config: self.config().clone(),
            epochs: self.epochs.clone(),
            log_offsets: self.log_start_offset..self.log_end_offset,
            truncation_watch: self.watch_truncations(),
            offsets: start..end,
            originals: originals().map(|segment| segment.content.clone()).collect(),
            replaces_cleaned_part,
            needed,
            walk,
            parts: Vec::new(),
            end: None,
            new_epochs: LeaderEpochCache::default(),
            has_other_epochs: false,
            guessed_from: self.undecided_from(),
            open: None,
            unended: BTreeSet::new(),
            may_lack_marker: true,
            with_flipped_epoch: None,
            discarded_at: None,
            unsynced_bytes: 0,
        })))
    }

    /// Starts to swap in the segments of a repair that is done. `tombstones_removed_before` is that
    /// of the replica which has supplied the batches. `None` if the log has changed meanwhile.
    #[must_use]
    pub fn begin_repair_swap(
        &self,
        repair: &Repair,
        tombstones_removed_before: Offset,
    ) -> Option<SwapJob> {
        let first = repair.parts.first()?.base_offset;

        // The repair has run without the lock, so the log may have been truncated or moved, or its
        // segments deleted or replaced.
        let current =
            self.segments.range(repair.offsets.clone()).map(|(_, segment)| &segment.content);
        let is_unchanged = !repair.truncation_watch.was_truncated()
            && Arc::ptr_eq(&self.dir, &repair.dir)
            && current.eq(&repair.originals)
            && self.segments.contains_key(&repair.offsets.end);

        let to_part = |segment: &Segment| Part {
            base_offset: segment.base_offset,
            size: segment.size,
            txn_index: None,
        };
        let parts = repair.parts.iter().map(to_part).collect();
        let mut job = self.swap_job(
            parts,
            first..repair.offsets.end,
            tombstones_removed_before.min(repair.offsets.end),
        );

        // The job removes the snapshots inside its range. In a cleaned part, the one at its start
        // may also list a transaction whose marker the other replica has removed.
        if repair.replaces_cleaned_part && self.snapshots.contains(&first) {
            job.snapshots.push(first);
        }

        let epochs = repair.has_other_epochs.then(|| RepairedEpochs {
            batches: repair.new_epochs.clone(),
            checkpoint: self.epochs_with(&repair.new_epochs, &job.offsets),
        });
        if let Some(epochs) = &epochs {
            let crc = crc32c(epochs.checkpoint.format().as_bytes());
            job.checksums.epochs_crc = checksums::encode(Some(crc));
        }

        job.repair = Some(Repaired {
            partition: self.topic_partition.clone(),
            epochs,
            discarded_at: repair.discarded_at,
        });
        is_unchanged.then_some(job)
    }
}

impl Repair {
    /// Copies good batches up to the next hole, or finishes the new segments.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn step(&mut self) -> Result<RepairStep, Error> {
        if self.open.is_none() {
            let path = self.path.join(file_name(self.offsets.start, SNAPSHOT));
            let snapshot = SnapshotFile::read(&self.dir, &path)?;
            self.open = Some(OpenTransactions::of_snapshot(snapshot));
        }

        let mut bytes = Vec::new();
        let mut headers = Vec::new();
        while self.needed.is_empty() && bytes.len() < STEP_BYTES.get() {
            let Some(walk) = &mut self.walk else { break };
            match walk.next()? {
                Found::Batch(position, header) => {
                    bytes.extend_from_slice(walk.bytes(position, &header)?);
                    headers.push(header);
                }
                Found::Hole(hole) => {
                    // A transaction marker with one flipped bit needs no other replica, provided
                    // that the leader epochs around it are known.
                    let Range { start, end } = hole.offsets;
                    let may_be_one_marker = hole.has_marker_size() && start.plus(1) == end;
                    if may_be_one_marker
                        && self.guessed_from.is_none()
                        && let Some(damaged) = walk.damaged_bytes(&hole)?
                        && let Some(first) = self.epochs.epoch_for_offset(start)
                        && let Some(last) = self.epochs.epoch_for_offset(end)
                        && let Some(marker) = corrected_marker(&damaged, start, &(first..=last))
                        && let Ok(header) = BatchHeader::parse(&marker)
                    {
                        self.has_other_epochs |= header.partition_leader_epoch != first;
                        bytes.extend_from_slice(&marker);
                        headers.push(header);
                    } else {
                        self.needed = start.max(self.log_offsets.start)..end;
                        self.may_lack_marker = hole.may_hold_marker();
                        self.with_flipped_epoch = walk.batch_with_flipped_epoch(&hole)?;
                    }
                }
                Found::End => self.walk = None,
            }
        }
        self.write(&bytes, &headers)?;

        if !self.needed.is_empty() {
            return Ok(RepairStep::Needs(self.needed.clone()));
        }
        if self.walk.is_some() {
            return Ok(RepairStep::Copied);
        }

        self.finish()?;
        Ok(RepairStep::Done)
    }

    /// Appends another replica's batches from the start of the needed range up to `next_offset`.
    /// `next_epoch` is that replica's leader epoch at the end of the range. Returns false, and
    /// appends nothing, if the batches are damaged or may be of another history.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn supply(
        &mut self,
        batches: &[u8],
        next_offset: Offset,
        next_epoch: LeaderEpoch,
        is_leader: bool,
    ) -> Result<bool, Error> {
        let Range { start, end } = self.needed;

        // The batches must be intact and ascending, and follow those already written. Only the
        // batch with the log start offset may begin before the range.
        let first_allowed = if self.originals.is_empty() { Offset(0) } else { self.offsets.start };
        let mut from = self.end.unwrap_or(first_allowed);
        let mut headers = Vec::new();
        for batch in Batches::new(batches) {
            let Ok((header, batch)) = batch else { return Ok(false) };
            if validate(batch).is_err()
                || header.base_offset < from
                || header.next_offset() <= start
            {
                return Ok(false);
            }
            from = header.next_offset();
            headers.push(header);
        }

        // Logs with the same epoch at one offset have the same records up to it (KIP-101). So the
        // histories match if both logs have the same epoch just after the range.
        let epoch_at =
            |offset| self.epochs.epoch_for_offset(offset).filter(|_| offset < self.log_offsets.end);
        let has_same_successor = epoch_at(end) == Some(next_epoch);

        // They also match if the batches have the epochs that this log has cached for them. In an
        // undecided hole those are guesses, unless one epoch spans the hole.
        let has_same_epochs =
            headers.iter().all(|header| check_epoch(&self.epochs, header).is_ok());
        let has_cached_epoch = self.epochs.epoch_for_offset(start).is_some();
        let are_epochs_known =
            self.guessed_from.is_none_or(|from| end <= from || epoch_at(start) == epoch_at(end));
        let matches_cache =
            has_same_epochs && has_cached_epoch && are_epochs_known && !headers.is_empty();

        // A log without any epoch has no history that its leader's could contradict.
        let has_no_history = self.epochs.latest().is_none() && !headers.is_empty();
        let is_same_history = has_same_successor || matches_cache || (has_no_history && is_leader);

        // The bytes must be whole batches. `next_offset` must cover them, and advance the repair
        // within the needed range.
        let len: usize = headers.iter().map(BatchHeader::size_in_bytes).sum();
        if !is_same_history
            || len != batches.len()
            || !(from.max(start.plus(1))..=end).contains(&next_offset)
        {
            return Ok(false);
        }

        self.has_other_epochs |= !has_same_epochs || !has_cached_epoch;
        self.write(batches, &headers)?;
        self.needed.start = next_offset;
        self.unended.extend(self.open.iter().flat_map(OpenTransactions::producers));
        Ok(true)
    }

    /// Fills the needed range with the log's own batch and the cached leader epoch, if one bit of
    /// that epoch is the only damage. This is a last resort, because a batch of another history may
    /// look the same.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn correct_epoch(&mut self) -> Result<bool, Error> {
        let epoch = self.epochs.epoch_for_offset(self.needed.start);
        let Some((batch, epoch)) = self.with_flipped_epoch.take().zip(epoch) else {
            return Ok(false);
        };

        let mut batch = batch.to_vec();
        set_partition_leader_epoch(&mut batch, epoch);
        self.supply(&batch, self.needed.end, LeaderEpoch::default(), false)
    }

    /// Gives up the needed records below `offset`. If they may include a marker, the open
    /// transactions are given up too, and aborted. Returns their producers; `None`, without any
    /// change, if the offsets are too few for the abort markers.
    ///
    /// `discarded_at` is `None` if the offsets never had records, or were deleted. Otherwise the
    /// operator has given them up, and the swap moves the original segments into the trash.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn skip_to(
        &mut self,
        offset: Offset,
        discarded_at: Option<Timestamp>,
    ) -> Result<Option<Vec<ProducerId>>, Error> {
        let skipped = self.needed.start..offset.clamp(self.needed.start, self.needed.end);

        // Without its marker, a transaction would take the outcome of its producer's next one.
        let may_skip_marker = discarded_at.is_some() && self.may_lack_marker;
        let none = OpenTransactions::default();
        let aborted = match &self.open {
            Some(open) if may_skip_marker => open,
            _ => &none,
        };
        let producers = aborted.producers().collect();
        let epoch_at = |offset| self.epochs.epoch_for_offset(offset).unwrap_or_default();
        let Some(markers) = aborted.abort_markers(&skipped, epoch_at) else { return Ok(None) };

        let headers: Vec<_> =
            markers.iter().flat_map(|marker| BatchHeader::parse(marker)).collect();
        self.write(&markers.concat(), &headers)?;
        self.needed.start = skipped.end;
        self.discarded_at = self.discarded_at.or(discarded_at);
        Ok(Some(producers))
    }

    /// Makes the swap move the original segments into the trash, as after a discard at this time.
    pub fn keep_originals(&mut self, discarded_at: Timestamp) {
        self.discarded_at = Some(discarded_at);
    }

    /// Whether a transaction that was open after supplied batches has no marker in the new
    /// segments.
    #[must_use]
    pub fn leaves_transaction_open(&self) -> bool {
        !self.unended.is_empty()
    }

    /// The size of the new segments so far.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.size).sum()
    }

    /// Removes the unfinished files. Any that remain are removed when the log is next opened.
    pub fn abort(&self) {
        let _ = remove_cleaned(&self.dir, &self.path);
    }

    /// Appends batches to the new segments, and starts another whenever one is full.
    fn write(&mut self, mut bytes: &[u8], headers: &[BatchHeader]) -> Result<(), Error> {
        for header in headers {
            self.open.get_or_insert_default().add(header);
            if is_marker(header) {
                self.unended.remove(&header.producer_id);
            }
        }

        let size_max = u64::from(self.config.segment_bytes);
        let fits = |part: &Segment, size: u64, header: &BatchHeader| {
            size + header.size_in_bytes() as u64 <= size_max
                && fits_relative_offset(part.base_offset, header.last_offset())
        };

        let mut rest = headers;
        while let Some(first) = rest.first() {
            if !self.parts.last().is_some_and(|part| fits(part, part.size, first)) {
                self.start_part(first)?;
            }
            let part = self.parts.last_mut().expect("a part was started");

            // One append takes the first batch, however large, and all further ones that fit.
            let mut count: usize = 1;
            let mut len = first.size_in_bytes();
            while let Some(next) = rest.get(count)
                && fits(part, part.size + len as u64, next)
            {
                count += 1;
                len += next.size_in_bytes();
            }
            let run = rest.split_off(..count).expect("the run is within the headers");
            let run_bytes = bytes.split_off(..len).expect("the headers match the bytes");
            part.append(run_bytes, run, self.config.index_interval_bytes)?;

            for header in run {
                self.new_epochs.assign(header.partition_leader_epoch, header.base_offset);
            }
            self.end = run.last().map(BatchHeader::next_offset);

            self.unsynced_bytes += len;
            if self.unsynced_bytes > UNSYNCED_BYTES_MAX.get() {
                part.log.sync()?;
                self.unsynced_bytes = 0;
            }
        }
        Ok(())
    }

    /// Starts a new segment for the batch `first`.
    fn start_part(&mut self, first: &BatchHeader) -> Result<(), Error> {
        // An earlier repair or cleaning round may have left files of the same names.
        if self.parts.is_empty() {
            self.dir.before_write()?;
            remove_cleaned(&self.dir, &self.path)?;
        }

        // The segment starts where the previous one ends, unless the batch is too far from there
        // for the index's relative offsets.
        let start = self.end.unwrap_or(self.offsets.start).min(first.base_offset);
        let base_offset = if fits_relative_offset(start, first.last_offset()) {
            start
        } else {
            first.base_offset
        };
        self.parts.push(Segment::cleaned(&self.dir, &self.path, base_offset));
        Ok(())
    }

    /// Completes the new segments, and makes them durable.
    fn finish(&mut self) -> Result<(), Error> {
        if self.end < Some(self.offsets.end) {
            // As after compaction, an empty batch marks the end, so that no gap looks like damage.
            let offset = self.offsets.end.plus(-1);
            let epoch = self.epochs.epoch_for_offset(offset).unwrap_or_default();
            let (header, batch) = empty_batch(offset, epoch);
            self.write(&batch, &[header])?;
        }

        for part in &mut self.parts {
            part.finish_indexes()?;
            part.log.sync()?;
            part.sync_indexes()?;
        }
        Ok(())
    }
}

/// The header and the bytes of a batch at `offset` that has no records.
fn empty_batch(offset: Offset, epoch: LeaderEpoch) -> (BatchHeader, Vec<u8>) {
    let header = BatchHeader {
        base_offset: offset,
        batch_length: 0,
        partition_leader_epoch: epoch,
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta: 0,
        base_timestamp: Timestamp::default(),
        max_timestamp: Timestamp::default(),
        producer_id: ProducerId::default(),
        producer_epoch: ProducerEpoch::default(),
        base_sequence: Sequence::default(),
        record_count: 0,
    };

    // The rewrite computes the length and the CRC.
    let batch =
        Retained::default().rewrite(&header, &[], None).expect("an empty batch has only a header");
    debug_assert_eq!(batch.len(), HEADER_SIZE);
    (BatchHeader::parse(&batch).expect("the header was just written"), batch)
}
