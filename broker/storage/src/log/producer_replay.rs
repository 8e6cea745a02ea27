//! Replaying the producer state from a snapshot and the later batches, and rebuilding the
//! transaction indexes on the way.
//!
//! The newest snapshot is not always usable. It has forgotten the transactions that ended before it,
//! and two kinds of them matter: those whose index entry must be rebuilt, and those whose marker is
//! above the high watermark, which still hold back the last stable offset. The replay starts at a
//! snapshot that precedes their markers.

use std::{collections::BTreeSet, ops::Range};

use protocol::{Offset, bug, sometimes};

use super::Log;
use crate::{
    AbortedTxn, Error, Hole, Replay,
    checksums::{self, Checksums},
    producer_snapshot::SnapshotFile,
    replay::{is_marker, replay_batch},
    scan::{Scan, Step},
    walk::{Found, Walk},
};

/// The transaction indexes to rebuild.
#[derive(Debug, Default)]
pub(super) struct Reindex {
    /// Their segments' base offsets.
    segments: BTreeSet<Offset>,
    /// The offset from which the markers must be replayed.
    from: Option<Offset>,
}

impl Reindex {
    /// Segments are added in ascending order.
    fn add(&mut self, base_offset: Offset, from: Offset) {
        self.segments.insert(base_offset);
        self.from.get_or_insert(from);
    }
}

impl Log {
    /// Replays the producer state: a snapshot, then the later batches. Blocks. Opening a log does
    /// this; call it again after a truncation, and after the repair of a hole that it has crossed.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn replay_producers(&mut self, replay: &mut dyn Replay) -> Result<(), Error> {
        self.replay_and_reindex(replay, &Reindex::default())
    }

    /// Whether a replay from the first segment needs no snapshot. It does need one if earlier records
    /// still count: those in a hole, and tiered ones.
    pub(super) fn may_replay_from_empty(&self) -> bool {
        let has_lost_start = self.damage.holes.first().is_some_and(Hole::is_before_first_segment);
        !has_lost_start && !self.needs_start_snapshot()
    }

    /// Whether a read waits for [`Log::reindex_around_holes`].
    #[must_use]
    pub fn awaits_reindex(&self) -> bool {
        self.damage.transactions().is_due
    }

    /// Rebuilds the transaction indexes that a check cannot verify because of holes. The caller
    /// discards `replay`. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn reindex_around_holes(&mut self, replay: &mut dyn Replay) -> Result<(), Error> {
        let mut reindex = Reindex::default();
        for segment in self.all_segments().filter(|segment| !segment.txn_index.is_verified) {
            reindex.add(segment.base_offset, segment.base_offset);
        }

        self.damage.transactions_mut().is_due = false;
        self.reindex(replay, &reindex).map(drop)
    }

    /// Loads the transaction indexes, and compares them with their checksums. Returns the segments
    /// whose index must be rebuilt: those with a damaged one, and those from a `recovery_point` on.
    pub(super) fn load_txn_indexes(
        &mut self,
        with_file: &BTreeSet<Offset>,
        checksums: Option<&Checksums>,
        recovery_point: Option<Offset>,
    ) -> Result<Reindex, Error> {
        let first_recovered = recovery_point.map(|offset| self.floor_base_offset(offset));
        let mut reindex = Reindex::default();
        for base_offset in self.segments.keys().copied().collect::<Vec<_>>() {
            let offsets = base_offset..self.segment_end_offset(base_offset);
            let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
            let has_file = with_file.contains(&base_offset);
            let entry = checksums.and_then(|checksums| checksums.segment(base_offset));
            let checksum = entry.and_then(|entry| checksums::decode(entry.txn_index_checksum));

            // From the recovery point's segment on, a write may have been torn, so the index is
            // always rebuilt.
            if let Some(recovery_point) = recovery_point
                && Some(base_offset) >= first_recovered
            {
                // Without a file, the segment has no abort below the recovery point, unless the file
                // was lost.
                let has_aborts = has_file || checksum.is_some_and(|checksum| checksum != 0);
                let from = if has_aborts { base_offset } else { recovery_point.max(base_offset) };
                segment.txn_index.is_verified = checksum == Some(0);
                reindex.add(base_offset, from);
                continue;
            }

            let is_well_formed = !has_file || segment.txn_index.load(offsets.clone())?;

            // A checksum says nothing if it was recorded for a different size or end of the segment.
            let is_entry_current = entry
                .is_some_and(|entry| entry.size == segment.size && entry.end_offset == offsets.end);
            let is_intact = checksum.filter(|_| is_entry_current).map(|checksum| {
                checksum == segment.txn_index.checksum() || bug!(TransactionIndexNotVerified)
            });

            // An index without a checksum stays unverified. It is checked when a read needs it.
            segment.txn_index.is_verified =
                is_well_formed && is_intact.unwrap_or(offsets.is_empty());
            if !is_well_formed || is_intact == Some(false) {
                reindex.add(base_offset, base_offset);
            }
        }
        Ok(reindex)
    }

    /// Replays the producer state, and rebuilds transaction indexes on the way.
    pub(super) fn replay_and_reindex(
        &mut self,
        replay: &mut dyn Replay,
        reindex: &Reindex,
    ) -> Result<(), Error> {
        let has_crossed_hole = self.reindex(replay, reindex)?;

        // Later aborts will be indexed from an incomplete producer state. The active segment's index
        // is then right only outside the offsets that are in doubt.
        if has_crossed_hole && self.active().txn_index.is_verified {
            let active = self.active().base_offset;
            self.active_mut().txn_index.is_verified = false;
            self.damage.transactions_mut().indexed.insert(active);
        }

        // From here on, checks can verify every index again.
        if !has_crossed_hole && !self.needs_repair() && self.missing_start_snapshot().is_none() {
            self.damage.forget_transactions();
        }

        self.damage.has_incomplete_producer_state = has_crossed_hole;
        Ok(())
    }

    /// Replays a snapshot and the later batches, and replaces the transaction indexes that `reindex`
    /// lists. Returns whether the replay has crossed a hole. Tiered batches count as one, unless a
    /// snapshot covers them.
    fn reindex(&mut self, replay: &mut dyn Replay, reindex: &Reindex) -> Result<bool, Error> {
        // Batches below the log start offset count as long as their segment exists.
        let mut from = self.first_base_offset();
        let snapshot = self.find_snapshot(reindex.from)?;
        let mut has_crossed_hole = snapshot.is_none() && !self.may_replay_from_empty();
        if let Some((offset, snapshot)) = snapshot {
            snapshot.replay(replay)?;
            from = offset;
        }
        sometimes!("producer state is rebuilt from a snapshot", from > self.first_base_offset());
        sometimes!(
            "producer state is rebuilt from the log alone",
            from == self.first_base_offset() && from < self.log_end_offset
        );

        // An index to rebuild may precede the snapshot, if its segment has no marker to replay.
        let first_reindexed = reindex.segments.first().copied().unwrap_or(from);
        let first = self.floor_base_offset(from).min(first_reindexed);
        let base_offsets: Vec<Offset> =
            self.segments.range(first..).map(|(base_offset, _)| *base_offset).collect();
        for base_offset in base_offsets {
            let mut aborted = self.replay_segment(base_offset, from, replay)?;
            let is_crossed =
                |hole: &Hole| hole.segment == Some(base_offset) && hole.offsets.end > from;
            has_crossed_hole |= self.damage.holes.iter().any(is_crossed);
            if !reindex.segments.contains(&base_offset) {
                continue;
            }

            if !aborted.is_empty() && bug!(TransactionIndexNotRebuilt) {
                aborted.clear();
            }
            self.dir.before_write()?;
            let segment = self.segments.get_mut(&base_offset).expect("the base offset is a key");
            let index = &mut segment.txn_index;

            // The new index is whole if the replay cannot have missed an abort marker of the segment.
            let is_whole =
                index.is_verified || from <= base_offset || reindex.from <= Some(base_offset);
            index.replace(&self.dir, &aborted)?;
            index.is_verified = is_whole && !has_crossed_hole;
            if is_whole && has_crossed_hole {
                self.damage.transactions_mut().indexed.insert(base_offset);
            }

            self.dir_changes.changed += 1;
            self.checksum_changes.changed += 1;
        }
        Ok(has_crossed_hole)
    }

    /// Replays a segment's batches from `from` on, and notes its holes. Returns the transactions that
    /// the batches abort.
    fn replay_segment(
        &mut self,
        base_offset: Offset,
        from: Offset,
        replay: &mut dyn Replay,
    ) -> Result<Vec<AbortedTxn>, Error> {
        let segment = &self.segments[&base_offset];
        let end_offset = self.segment_end_offset(base_offset);
        if end_offset <= from {
            return Ok(Vec::new());
        }

        let mut walk = Walk::new(segment, &segment.log, end_offset, self.end_gap_of(segment))
            .skipping_large_batches();
        walk.seek(|entry| entry.offset <= from)?;

        let mut aborted = Vec::new();
        let mut holes = Vec::new();
        loop {
            match walk.next()? {
                Found::Batch(_, header) if header.base_offset < from => {}
                Found::Batch(position, header) => {
                    aborted.extend(replay_batch(&mut walk, position, &header, replay)?);
                }
                Found::Hole(hole) => {
                    self.note_transactions_in_doubt(&hole, from, replay);
                    holes.push(hole);
                }
                Found::End => break,
            }
        }

        self.add_holes(holes);
        Ok(aborted)
    }

    /// Records the offsets whose outcome is unknown because `hole` may have held a marker: those from
    /// the first open transaction to the hole. The replay started at `from`, and has reached the hole.
    fn note_transactions_in_doubt(&mut self, hole: &Hole, from: Offset, replay: &dyn Replay) {
        let first_open = replay
            .state()
            .into_iter()
            .flat_map(|producers| producers.open_entries())
            .filter_map(|entry| entry.current_txn_first_offset)
            .min();
        let may_have_missed_marker = hole.may_hold_marker() && hole.offsets.end > from;

        let in_doubt = &mut self.damage.transactions_mut().in_doubt;
        if let Some(first_open) = first_open
            && may_have_missed_marker
        {
            let offsets = first_open..hole.offsets.start;
            if !in_doubt.contains(&offsets) {
                in_doubt.push(offsets);
            }
        }
    }

    /// Removes the invalid snapshots from the recovery point on. They may not have been synced, so
    /// a power loss explains them. Once the recovery point has passed one, it would count as damage.
    pub(super) fn remove_torn_snapshots(&mut self, recovery_point: Offset) -> Result<(), Error> {
        // The replay that follows verifies the newest one.
        let older = self.snapshots.range(recovery_point..).rev().skip(1);
        for offset in older.copied().collect::<Vec<_>>() {
            let path = self.snapshot_path(offset);
            if SnapshotFile::read(&self.dir, &path)?.is_none() {
                self.remove_file(&path)?;
                self.forget_snapshot(offset);
            }
        }
        Ok(())
    }

    /// The newest valid snapshot that precedes the markers that must be replayed. Removes the
    /// invalid snapshots that it meets.
    fn find_snapshot(
        &mut self,
        reindex_from: Option<Offset>,
    ) -> Result<Option<(Offset, SnapshotFile)>, Error> {
        let high_watermark = self.dir.high_watermark(&self.topic_partition).unwrap_or(Offset(0));

        // Snapshots older than the first segment are skipped, since the batches that followed them
        // are gone.
        let snapshots = self.snapshots.range(self.first_base_offset()..);
        let mut offset_max = self.log_end_offset;
        for offset in snapshots.rev().copied().collect::<Vec<_>>() {
            if offset > offset_max {
                continue;
            }

            let path = self.snapshot_path(offset);
            let Some(snapshot) = SnapshotFile::read(&self.dir, &path)? else {
                self.dir.before_write()?;
                self.remove_snapshots(|_, other| other == offset)?;
                continue;
            };

            // Only a log with transactions needs the search above the high watermark. A mirror always
            // does, because its snapshot has no trace of the markers that it has copied.
            let has_markers = snapshot.has_markers || self.config.first_local_epoch.0 >= 0;
            let bounds = reindex_from.into_iter().chain(has_markers.then_some(high_watermark));
            let needed_from = bounds.min().unwrap_or(offset);

            // If the snapshot follows a marker that must be replayed, try one before that marker.
            match self.first_marker_in(needed_from..offset)? {
                Some(marker) => offset_max = marker,
                None => return Ok(Some((offset, snapshot))),
            }
        }
        Ok(None)
    }

    /// The offset of the first transaction marker in `offsets`, as far as their batches can be read.
    fn first_marker_in(&self, offsets: Range<Offset>) -> Result<Option<Offset>, Error> {
        if offsets.is_empty() {
            return Ok(None);
        }

        let segments = self.segments.range(self.floor_base_offset(offsets.start)..);
        for (_, segment) in segments.take_while(|(base_offset, _)| **base_offset < offsets.end) {
            let mut scan = match segment.scan_from(offsets.start) {
                Err(error) if error.is_damage() => Scan::new(&segment.log, 0, segment.size),
                scan => scan?,
            };
            let mut next = || match scan.next() {
                Err(error) if error.is_not_found() => Ok(Step::End),
                step => step,
            };

            while let Step::Batch(_, header) = next()?
                && header.base_offset < offsets.end
            {
                if header.base_offset >= offsets.start && is_marker(&header) {
                    return Ok(Some(header.base_offset));
                }
            }
        }
        Ok(None)
    }
}
