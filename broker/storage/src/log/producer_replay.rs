//! Replaying the producer state from a snapshot and the later batches, and rebuilding the
//! transaction indexes on the way.
//!
//! The newest snapshot is not always usable. It has forgotten the transactions that ended before it,
//! and two kinds of them matter: those whose index entry must be rebuilt, and those whose marker is
//! above the high watermark, which still hold back the last stable offset. The replay starts at a
//! snapshot that precedes their markers.

use std::{collections::BTreeSet, ops::Range};

use protocol::{Offset, ProducerStateEntry, bug, sometimes};

use super::Log;
use crate::{
    AbortedTxn, Error, Replay,
    disk::read_file,
    producer_snapshot, read_marker,
    replay::is_marker,
    scan::Step,
    segment::{Segment, corrupt},
};

impl Log {
    /// Replays the producer state: a snapshot, then the later batches. Blocks. Opening a log does
    /// this; call it again after a truncation.
    ///
    /// # Errors
    /// [`Error::Corrupt`] for a damaged marker, [`Error::Io`], [`Error::LogDirOffline`].
    pub fn replay_producers(&mut self, replay: &mut dyn Replay) -> Result<(), Error> {
        self.replay_and_reindex(replay, None)
    }

    /// Loads the transaction indexes of the segments at `with_file`. Returns the offset from which
    /// they must be rebuilt, if a file is malformed or a `recovery_point` is given.
    pub(super) fn load_txn_indexes(
        &mut self,
        with_file: &BTreeSet<Offset>,
        recovery_point: Option<Offset>,
    ) -> Result<Option<Offset>, Error> {
        // A write may have been torn in the file of the recovery point's segment, and entries have
        // no checksum. Without a file, that segment has no abort below the recovery point.
        let reindex_from = recovery_point.map(|recovery_point| {
            let base_offset = self.floor_base_offset(recovery_point);
            if with_file.contains(&base_offset) { base_offset } else { recovery_point }
        });
        for base_offset in with_file.range(..reindex_from.unwrap_or(Offset(i64::MAX))) {
            let offsets = *base_offset..self.segment_end_offset(*base_offset);
            if let Some(segment) = self.segments.get_mut(base_offset)
                && !segment.txn_index.load(offsets)?
            {
                return Ok(Some(*base_offset));
            }
        }
        Ok(reindex_from)
    }

    /// Replays the producer state, and rebuilds the transaction indexes from the segment that
    /// contains `reindex_from` on. That segment must have no abort below the offset.
    pub(super) fn replay_and_reindex(
        &mut self,
        replay: &mut dyn Replay,
        reindex_from: Option<Offset>,
    ) -> Result<(), Error> {
        // Batches below the log start offset count as long as their segment exists.
        let mut from = self.first_base_offset();
        if let Some((offset, entries)) = self.find_snapshot(reindex_from)? {
            replay.snapshot(entries);
            from = offset;
        }
        sometimes!("producer state is rebuilt from a snapshot", from > self.first_base_offset());
        sometimes!(
            "producer state is rebuilt from the log alone",
            from == self.first_base_offset() && from < self.log_end_offset
        );
        let first_reindexed = reindex_from.map(|offset| self.floor_base_offset(offset));
        let first = self.floor_base_offset(from).min(first_reindexed.unwrap_or(from));
        for (base_offset, segment) in self.segments.range_mut(first..) {
            let is_reindexed = first_reindexed.is_some_and(|first| *base_offset >= first);
            let mut aborted = replay_segment(segment, from, replay)?;
            if !is_reindexed {
                continue;
            }
            if !aborted.is_empty() && bug!(TransactionIndexNotRebuilt) {
                aborted.clear();
            }
            self.dir.before_write()?;
            segment.txn_index.replace(&self.dir, &aborted)?;
            self.dir_changes.changed += 1;
        }
        Ok(())
    }

    /// The newest valid snapshot that precedes the markers that must be replayed. Removes the
    /// invalid snapshots that it meets.
    fn find_snapshot(
        &mut self,
        reindex_from: Option<Offset>,
    ) -> Result<Option<(Offset, Vec<ProducerStateEntry>)>, Error> {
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
            let bytes = self.dir.check(&path, read_file(self.dir.disk(), &path))?;
            let Some(entries) = bytes.as_deref().and_then(producer_snapshot::decode) else {
                self.dir.before_write()?;
                self.remove_snapshots(|_, at| at == offset)?;
                continue;
            };
            // A log without transactions is spared the search above the high watermark.
            let has_markers = entries.iter().any(|entry| entry.coordinator_epoch >= 0);
            let needed_from = reindex_from.into_iter().chain(has_markers.then_some(high_watermark));
            match self.first_marker_in(needed_from.min().unwrap_or(offset)..offset)? {
                Some(marker) => offset_max = marker,
                None => return Ok(Some((offset, entries))),
            }
        }
        Ok(None)
    }

    fn first_marker_in(&self, offsets: Range<Offset>) -> Result<Option<Offset>, Error> {
        if offsets.is_empty() {
            return Ok(None);
        }
        let segments = self.segments.range(self.floor_base_offset(offsets.start)..);
        for (_, segment) in segments.take_while(|(base_offset, _)| **base_offset < offsets.end) {
            let mut scan = segment.scan_from(offsets.start)?;
            while let Step::Batch(_, header) = scan.next()?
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

/// Replays a segment's batches from `from` on. Returns the transactions that they abort.
fn replay_segment(
    segment: &Segment,
    from: Offset,
    replay: &mut dyn Replay,
) -> Result<Vec<AbortedTxn>, Error> {
    let mut aborted = Vec::new();
    let mut scan = segment.scan_from(from)?;
    while let Step::Batch(position, header) = scan.next()? {
        if header.base_offset < from {
            continue;
        }
        let marker = match is_marker(&header) {
            true => read_marker(&header, scan.batch_bytes(position, &header)?),
            false => Ok(None),
        };
        match marker.map_err(|error| corrupt(&segment.log, position, &error))? {
            Some(marker) => aborted.extend(replay.marker(&header, marker)),
            None => replay.batch(&header),
        }
    }
    Ok(aborted)
}
