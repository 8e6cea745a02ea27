//! A truncation that moves its records into the [trash](crate::trash), because no other replica may
//! have them.
//!
//! The tail leaves from its end. Whole segments are renamed. The segment that the tail starts in is
//! emptied piece by piece: each piece is copied, and then truncated, which frees the space for the
//! next. So the disk needs space for one piece, however long the tail is.
//!
//! After a crash, the log is a prefix of what it was, and an entry has the rest. The log still has
//! the tail's first batch and a high watermark above it, so its owner comes to the same decision
//! again, and a second entry gets the remaining records.

use protocol::{Offset, Timestamp, bug, limit, variation::Limit};

use super::Log;
use crate::{
    Error,
    segment::{BatchEnd, Segment},
    trash::{LogExtent, NewEntry, Tail, TrashEntry, TrashReason},
};

/// The size of a piece if the disk has the space. A piece ends with a whole batch, so it may be larger.
const PIECE_BYTES_MAX: Limit = limit!(64 << 20, 256..=4096);

/// A piece takes at most this part of the free space, and leaves the rest to the other logs.
const FREE_SPACE_DIVISOR: u64 = 4;

impl Log {
    /// Like [`Log::truncate_to`], but the records become an entry of the trash, with the time `now`.
    /// Returns the entry; `None` if there were no records. Blocks.
    ///
    /// # Errors
    /// As [`Log::truncate_to`]. If the truncation can be retried, the log may already be shorter: the
    /// records that it lacks are in the trash.
    pub fn truncate_into_trash(
        &mut self,
        tail: &Tail,
        now: Timestamp,
    ) -> Result<Option<TrashEntry>, Error> {
        let from = tail.from.max(self.first_base_offset());
        if from >= self.log_end_offset {
            return self.truncate_at(tail.from, tail.restart_at, now).map(|()| None);
        }

        if bug!(TrashNeedsSpaceForWholeTail) {
            self.require_space_for_tail(from)?;
        }

        let first = self.truncation_point(from)?.next_offset;
        let entry = NewEntry::create(
            &self.dir,
            &self.topic_partition,
            self.topic_id,
            tail.reason,
            now,
            Some(self.extent_from(first)),
            &tail.open_transactions,
        )?;

        let moved = match self.move_tail(&entry, tail, from, now) {
            Err(error)
                if tail.may_refetch
                    && error.is_resource_exhausted()
                    && self.can_retry_truncation(&error) =>
            {
                let base_offset = self.floor_base_offset(from);
                self.move_segments(&entry, base_offset, base_offset, now)
                    .and_then(|()| self.truncate_at(tail.from, tail.restart_at, now))
            }
            moved => moved,
        };

        let finished = entry.finish();
        moved.and(finished)
    }

    /// Fails as a copy of all records from `from` on would. Only a planted bug calls it.
    fn require_space_for_tail(&self, from: Offset) -> Result<(), Error> {
        let segments = self.segments.range(self.floor_base_offset(from)..);
        let bytes: u64 = segments.map(|(_, segment)| segment.size).sum();
        let tail_bytes = bytes.saturating_sub(self.truncation_point(from)?.position);
        if tail_bytes <= self.dir.space()?.usable() {
            return Ok(());
        }

        let source = std::io::ErrorKind::StorageFull.into();
        Err(Error::Io { path: self.path.clone(), source })
    }

    fn move_tail(
        &mut self,
        entry: &NewEntry,
        tail: &Tail,
        from: Offset,
        now: Timestamp,
    ) -> Result<(), Error> {
        let base_offset = self.floor_base_offset(from);
        let start = self.truncation_point(from)?;
        if let Some((&next, _)) = self.segments.range(base_offset.plus(1)..).next() {
            // This still covers the tail's first batch, and a lack of space here can be retried.
            self.dir.lower_high_watermark(&self.topic_partition, next)?;
            self.move_segments(entry, next, start.next_offset, now)?;
        }

        loop {
            let (offset, piece) = self.last_piece(from, start)?;
            let is_first = offset == from;
            entry.copy(&self.segments[&base_offset].log, piece.position, piece.next_offset)?;

            let truncated = if is_first {
                self.truncate_at(tail.from, tail.restart_at, now)
            } else {
                self.truncate_at(offset, None, now)
            };
            if let Err(error) = &truncated
                && self.can_retry_truncation(error)
            {
                // Otherwise each retry would leave another copy.
                entry.remove_copy(piece.next_offset)?;
            }
            if is_first || truncated.is_err() {
                return truncated;
            }
        }
    }

    /// Renames the segments from `base_offset` on into the entry. The log then ends there, or after a
    /// lack of space at a later segment. Its recovery point is lowered to `recovery_point`.
    fn move_segments(
        &mut self,
        entry: &NewEntry,
        base_offset: Offset,
        recovery_point: Offset,
        now: Timestamp,
    ) -> Result<(), Error> {
        self.lower_checkpoints(recovery_point, base_offset)?;
        self.sync_dir_entries()?;
        self.is_partially_truncated = true;

        let last_before = self.active().base_offset;
        let moved = self.take_segments(entry, base_offset);
        if self.segments.last_key_value().is_none_or(|(last, _)| *last < last_before) {
            // As after a roll. The segment gets its files with the first append.
            let active = Segment::new(&self.dir, &self.path, moved.end, now);
            let is_only_segment = self.segments.is_empty();
            self.segments.insert(moved.end, Box::new(active));

            // Only a file's name can record the offset of a log without records.
            if is_only_segment {
                self.active().log.truncate(0)?;
                self.dir_changes.changed += 1;
            }
        }

        // Not before the renames: after a crash, the tail would look uncommitted and skip the trash.
        // If the crash comes first, recovery lowers it.
        self.dir.lower_high_watermark(&self.topic_partition, moved.end)?;
        self.end_truncation(moved.end)?;
        moved.result
    }

    /// Renames the `.log` files of the segments from `base_offset` on into the entry, and drops the
    /// segments. The newest goes first, and each durably, so that a crash leaves a prefix of the log.
    fn take_segments(&mut self, entry: &NewEntry, base_offset: Offset) -> Taken {
        let mut end = self.log_end_offset;
        let mut take_all = || {
            while let Some(last) =
                self.segments.last_entry().filter(|last| *last.key() >= base_offset)
            {
                // An empty segment is not worth keeping, and may have no file.
                if last.get().size > 0 {
                    entry.take(&last.get().log, *last.key())?;
                }

                let segment = last.remove();
                end = segment.base_offset;
                self.dir_changes.changed += 1;
                self.remove_segment_files(&segment)?;
                self.sync_dir_entries()?;
            }
            Ok(())
        };
        let result = take_all();
        Taken { end, result }
    }

    /// The offset and the position at which the next piece starts. The tail starts at the offset
    /// `from`, and so at `start`; only an empty segment follows its segment.
    fn last_piece(&self, from: Offset, start: BatchEnd) -> Result<(Offset, BatchEnd), Error> {
        let free_bytes = self.dir.space()?.usable();
        let piece_bytes = (free_bytes / FREE_SPACE_DIVISOR).clamp(1, PIECE_BYTES_MAX.get() as u64);
        let base_offset = self.floor_base_offset(from);
        let position_max = self.segments[&base_offset].size.saturating_sub(piece_bytes);

        // Search for the last offset whose truncation removes at least `piece_bytes`.
        let mut found = (from, start);
        let (mut low, mut high) = (from, self.segment_end_offset(base_offset));
        while start.position < position_max && low.plus(1) < high {
            let middle = low.plus((high.0 - low.0) / 2);
            match self.truncation_point(middle) {
                Ok(point) if point.position <= position_max => {
                    low = middle;
                    if point.position > start.position {
                        found = (middle, point);
                    }
                }
                // No piece can start behind damage that is not a known hole.
                Ok(_) | Err(Error::Corrupt { .. }) => high = middle,
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    fn truncate_at(
        &mut self,
        offset: Offset,
        restart_at: Option<Offset>,
        now: Timestamp,
    ) -> Result<(), Error> {
        match restart_at {
            Some(start) => self.truncate_fully_and_start_at(start, now),
            None => self.truncate_to(offset, now).map(drop),
        }
    }

    /// The extent of the records from `first` on.
    fn extent_from(&self, first: Offset) -> LogExtent {
        let end = self.log_end_offset;
        let last_epoch = self.last_epoch().unwrap_or_default();
        let previous = self.epoch_end_offset(protocol::LeaderEpoch(last_epoch.0.saturating_sub(1)));
        let high_watermark = self.dir.high_watermark(&self.topic_partition).unwrap_or(first);
        LogExtent {
            log_start_offset: first,
            log_end_offset: end,
            high_watermark: high_watermark.max(first).min(end),
            last_epoch,
            last_epoch_start: previous.map_or(first, |previous| previous.end_offset.max(first)),
            is_undecided: false,
        }
    }

    /// Keeps the bytes that recovery is about to truncate: those from `start` in the segment at
    /// `base_offset`, which are copied, and all later segments, which are moved.
    pub(super) fn trash_torn_tail(
        &mut self,
        base_offset: Offset,
        start: BatchEnd,
        now: Timestamp,
    ) -> Result<(), Error> {
        let (dir, partition, reason) = (&self.dir, &self.topic_partition, TrashReason::TornTail);
        let entry = NewEntry::create(dir, partition, self.topic_id, reason, now, None, &[])?;

        // The directory entries may not be durable yet, and the renames rest on them.
        let kept = self
            .dir
            .sync_dir(&self.path)
            .and_then(|()| self.take_segments(&entry, base_offset.plus(1)).result)
            .and_then(|()| {
                entry.copy(&self.segments[&base_offset].log, start.position, start.next_offset)
            });

        let finished = entry.finish();
        kept.and(finished).map(drop)
    }
}

/// The outcome of [`Log::take_segments`].
struct Taken {
    /// The base offset of the last segment that has left, or else the log end offset.
    end: Offset,
    result: Result<(), Error>,
}
