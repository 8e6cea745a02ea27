//! The damage that a log knows of: its holes, a lost end, and the segments that a check has yet to
//! look at because a read has failed.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    path::PathBuf,
};

use protocol::{Offset, limit, variation::Limit};

use super::Log;
use crate::{
    AbortedLookup, Error, Hole,
    checksums::SegmentChecksums,
    segment::{LOG, file_name, parse_file_name},
    txn_index,
};

/// The most holes that a log remembers. Reads and checks find further ones again after a repair.
pub(super) const HOLES_MAX: Limit = limit!(64, 1..=2);

/// The known and the suspected damage of one log.
#[derive(Clone, Debug, Default)]
pub(super) struct Damage {
    /// In ascending order.
    pub(super) holes: Vec<Hole>,
    /// The entries of `partition.checksums` that the segments with holes contradict.
    pub(super) recorded: Vec<SegmentChecksums>,
    /// The segments to check, each with the position of the damage; `None` to check all of it.
    pub(super) suspects: BTreeMap<Offset, Option<u64>>,
    /// See [`Log::lost_tail`]. The offsets and ranges are boxed, because few logs have one.
    pub(super) lost_tail: Option<Box<Range<Offset>>>,
    /// Whether the replay of the producer state has crossed a hole, or lacked the tiered producers.
    pub(super) has_incomplete_producer_state: bool,
    /// See [`Log::is_end_unconfirmed`].
    pub(super) is_end_unconfirmed: bool,
    /// Whether a protected log was opened without the checksums, which list the gaps that
    /// compaction has left.
    pub(super) lacks_checksums: bool,
    /// See [`Log::undecided_from`].
    pub(super) undecided_from: Option<Box<Offset>>,
    /// The batch that was the last when the log was opened, if its leader epoch may be damaged.
    pub(super) unconfirmed_batch: Option<Box<Range<Offset>>>,
    /// See [`Log::has_truncated_for_epoch`].
    pub(super) has_truncated_for_epoch: bool,
    /// Allocated on first use, because few logs ever need it.
    transactions: Option<Box<AroundHoles>>,
}

impl Damage {
    pub(super) fn transactions(&self) -> &AroundHoles {
        static NONE: AroundHoles =
            AroundHoles { indexed: BTreeSet::new(), in_doubt: Vec::new(), is_due: false };
        self.transactions.as_deref().unwrap_or(&NONE)
    }

    pub(super) fn transactions_mut(&mut self) -> &mut AroundHoles {
        self.transactions.get_or_insert_default()
    }

    pub(super) fn forget_transactions(&mut self) {
        self.transactions = None;
    }
}

/// The transactions of a log whose indexes cannot be verified, because of its holes.
#[derive(Clone, Debug, Default)]
pub(super) struct AroundHoles {
    /// The segments whose transaction index is right for all offsets outside `in_doubt`.
    pub(super) indexed: BTreeSet<Offset>,
    /// From the first open transaction to a hole that may have held its marker.
    pub(super) in_doubt: Vec<Range<Offset>>,
    /// Whether a read waits for such an index.
    pub(super) is_due: bool,
}

impl Log {
    /// The holes at or above the log start offset, in ascending order.
    pub fn holes(&self) -> impl Iterator<Item = Hole> {
        self.damage.holes.iter().filter_map(|hole| {
            let offsets = hole.offsets.start.max(self.log_start_offset)..hole.offsets.end;
            (!offsets.is_empty()).then(|| Hole { offsets, ..hole.clone() })
        })
    }

    /// The end of the holes that follow the last of [`Log::holes`] in its segment, and are too many to
    /// list. The segment's repair needs a decision about them too.
    #[must_use]
    pub fn unlisted_holes_end(&self) -> Option<Offset> {
        let last = self.damage.holes.last()?;
        let end = last.unlisted_end?.min(self.segment_end_offset(last.segment?));
        (end > last.offsets.end).then_some(end)
    }

    /// Whether a repair is due. That includes damaged bytes which held no readable record.
    #[must_use]
    pub fn needs_repair(&self) -> bool {
        !self.damage.holes.is_empty()
    }

    /// The synced records that were missing at the end of the log when it was opened.
    #[must_use]
    pub fn lost_tail(&self) -> Option<Range<Offset>> {
        self.damage.lost_tail.as_deref().cloned()
    }

    /// Whether the checkpoints of a clean shutdown did not confirm the log's end when it was
    /// opened.
    #[must_use]
    pub fn is_end_unconfirmed(&self) -> bool {
        self.damage.is_end_unconfirmed
    }

    /// Whether recovery truncated the last batch because its leader epoch is impossible, or differs
    /// from the one in `recent-epochs-*`.
    #[must_use]
    pub fn has_truncated_for_epoch(&self) -> bool {
        self.damage.has_truncated_for_epoch
    }

    /// The start of the first hole that may be a torn write. The owner repairs or truncates each
    /// hole from there on, and then calls [`Log::tail_decided`].
    #[must_use]
    pub fn undecided_from(&self) -> Option<Offset> {
        self.damage.undecided_from.as_deref().copied()
    }

    /// The offsets of the holes from [`Log::undecided_from`] on.
    pub fn undecided_holes(&self) -> impl Iterator<Item = Range<Offset>> {
        let holes = self.damage.holes.iter().map(|hole| hole.offsets.clone());
        holes.filter(|offsets| {
            self.undecided_from().is_some_and(|from| offsets.start >= from || offsets.end > from)
        })
    }

    /// Lets the checkpointed recovery point pass the former holes.
    pub fn tail_decided(&mut self) {
        self.damage.undecided_from = None;
        self.checkpoint_recovery_point();
    }

    /// The base offset of the last batch, if recovery has found nothing that confirms its leader
    /// epoch.
    #[must_use]
    pub fn unconfirmed_from(&self) -> Option<Offset> {
        let batch = self.damage.unconfirmed_batch.as_deref()?;
        (batch.end == self.log_end_offset).then_some(batch.start)
    }

    /// The offset up to which a log that was just opened certainly has the records that it had.
    #[must_use]
    pub fn confirmed_end(&self) -> Offset {
        self.undecided_from().or_else(|| self.unconfirmed_from()).unwrap_or(self.log_end_offset)
    }

    /// Whether the producer state lacks the batches of a hole, or the snapshot of
    /// [`Log::missing_start_snapshot`]. It has to be replayed after the repair.
    #[must_use]
    pub fn has_incomplete_producer_state(&self) -> bool {
        self.damage.has_incomplete_producer_state
    }

    /// Whether [`Log::begin_due_check`] has work.
    #[must_use]
    pub fn has_suspects(&self) -> bool {
        !self.damage.suspects.is_empty()
    }

    /// Schedules a check of the segment whose file an error names, unless a known hole explains the
    /// error. Returns whether the error is about damage to this log.
    pub fn suspect(&mut self, error: &Error) -> bool {
        let (path, position) = match error {
            Error::Corrupt { path, position, .. } => (path, *position),
            Error::Io { path, .. } if error.is_not_found() => (path, 0),
            _ => return false,
        };
        let name = path.strip_prefix(&self.path).ok().and_then(|name| name.to_str());

        // If a file that the log was creating is not found, the whole directory is gone.
        let is_new_file =
            |name| parse_file_name(name).is_none_or(|(base, _)| base > self.active().base_offset);
        if error.is_not_found() && name.is_some_and(is_new_file) {
            self.damage.suspects.extend(self.segments.keys().map(|base| (*base, Some(0))));
            return true;
        }

        let Some((base_offset, extension)) = name.and_then(parse_file_name) else { return false };
        let explains_error = |hole: &Hole| {
            self.path_of(hole) == *path
                && hole.position <= position
                && hole.resume.is_none_or(|resume| position <= resume.position.into())
        };
        if self.damage.holes.iter().any(explains_error) {
            return true;
        }

        let Some(segment) = self.segments.get_mut(&base_offset) else { return false };
        if extension == txn_index::EXTENSION {
            segment.txn_index.is_verified = false;
            self.damage.transactions_mut().indexed.remove(&base_offset);
        }

        // Any other file is derived from the batches. Only a check of the whole segment rebuilds
        // it, and only if the segment has no hole.
        if extension == LOG {
            self.damage.suspects.entry(base_offset).or_insert(Some(position));
        } else if !self.has_holes_in(base_offset) {
            self.damage.suspects.insert(base_offset, None);
        }
        true
    }

    /// Schedules a check of the whole segments that overlap `offsets`.
    pub fn suspect_offsets(&mut self, offsets: &Range<Offset>) {
        let segments = self.segments.range(self.floor_base_offset(offsets.start)..);
        let overlapping = segments.map(|(base, _)| *base).take_while(|base| *base < offsets.end);
        self.damage.suspects.extend(overlapping.map(|base| (base, None)));
    }

    /// Schedules the check of the first transaction index that a lookup needs and cannot rely on.
    pub fn verify_for(&mut self, lookup: &AbortedLookup) {
        if let Some(base_offset) = lookup.unverified {
            let is_scheduled = self.verify_txn_index(base_offset);
            self.damage.transactions_mut().is_due |= !is_scheduled;
        }
    }

    /// Schedules the checks of the transaction indexes that are not verified, in the segments that
    /// start in `offsets`.
    pub fn verify_txn_indexes_in(&mut self, offsets: &Range<Offset>) {
        let segments = self.segments.range(offsets.clone()).map(|(_, segment)| segment);
        let unverified = segments.filter(|segment| !segment.txn_index.is_verified);
        let base_offsets: Vec<_> = unverified.map(|segment| segment.base_offset).collect();
        for base_offset in base_offsets {
            self.verify_txn_index(base_offset);
        }
    }

    /// Schedules the check that verifies a segment's transaction index.
    ///
    /// A check needs the producer snapshot at its segment's start, and writes the one at its end.
    /// So the segments since the last snapshot are checked too. Returns false, and schedules
    /// nothing, if one of them has a hole, or the first segment lacks a snapshot that it needs.
    pub(super) fn verify_txn_index(&mut self, base_offset: Offset) -> bool {
        let mut needed = Vec::new();
        for base_offset in self.segments.range(..=base_offset).rev().map(|(base, _)| *base) {
            let has_snapshot = self.snapshots.contains(&base_offset);
            let lacks_start = base_offset == self.first_base_offset()
                && !has_snapshot
                && !self.may_replay_from_empty();
            if self.has_holes_in(base_offset) || lacks_start {
                return false;
            }
            needed.push((base_offset, None));

            let is_scheduled = self.damage.suspects.get(&base_offset) == Some(&None);
            if has_snapshot || is_scheduled {
                break;
            }
        }

        self.damage.suspects.extend(needed);
        true
    }

    pub(super) fn has_holes_in(&self, base_offset: Offset) -> bool {
        self.damage.holes.iter().any(|hole| hole.segment == Some(base_offset))
    }

    /// Adds holes, in place of the known ones that they overlap.
    pub(super) fn add_holes(&mut self, found: impl IntoIterator<Item = Hole>) {
        let holes = &mut self.damage.holes;
        let mut unlisted_end = holes.last_mut().and_then(|last| last.unlisted_end.take());
        for new in found {
            holes.retain(|old| {
                old.segment != new.segment
                    || old.offsets.end < new.offsets.start
                    || old.offsets.start > new.offsets.end
            });
            let index = holes.partition_point(|old| old.offsets.start < new.offsets.start);
            holes.insert(index, new);
        }

        // An undecided hole must not be forgotten. Recovery has limited their number.
        if self.damage.undecided_from.is_none() && holes.len() > HOLES_MAX.get() {
            unlisted_end = unlisted_end.max(holes.last().map(|last| last.offsets.end));
            holes.truncate(HOLES_MAX.get());
        }
        if let Some(last) = holes.last_mut() {
            last.unlisted_end = unlisted_end;
        }
    }

    /// Forgets the damage of the segments that the log no longer has, or that `is_replaced`
    /// selects.
    pub(super) fn forget_damage(&mut self, is_replaced: impl Fn(Offset) -> bool) {
        let Self { damage, segments, log_start_offset, log_end_offset, .. } = self;
        let stays = |base: Offset| segments.contains_key(&base) && !is_replaced(base);

        let holes_before = damage.holes.len();
        damage.holes.retain(|hole| match hole.segment {
            // A truncation may have removed the hole from a segment that stays.
            Some(base) => {
                stays(base)
                    && (hole.offsets.start < *log_end_offset
                        || hole.position < segments[&base].size)
            }
            // A hole before the first segment lasts while that segment is the first, and the log
            // starts below it.
            None => {
                segments.keys().next() == Some(&hole.offsets.end)
                    && hole.offsets.end > *log_start_offset
            }
        });
        if damage.holes.len() < holes_before {
            damage.forget_transactions();
        }

        damage.recorded.retain(|entry| {
            damage.holes.iter().any(|hole| hole.segment == Some(entry.base_offset))
        });
        damage.suspects.retain(|base, _| stays(*base));
        damage.unconfirmed_batch.take_if(|batch| batch.end > *log_end_offset);
    }

    /// The `.log` file of a hole's segment, which may be missing.
    pub(super) fn path_of(&self, hole: &Hole) -> PathBuf {
        self.path.join(file_name(hole.segment.unwrap_or(hole.offsets.start), LOG))
    }

    /// The error for a read within a hole.
    pub(super) fn error_for(&self, hole: &Hole) -> Error {
        let first = hole.offsets.start;
        let last = hole.offsets.end.plus(-1);
        let reason = format!("offsets {first} to {last} are unreadable: {}", hole.reason);
        Error::Corrupt { path: self.path_of(hole), position: hole.position, reason }
    }
}
