//! Whether a replica's log continues the remote log, and where it restarts if not.

use std::ops::Range;

use protocol::{LeaderEpoch, Offset};

use crate::Manifest;

protocol::stored! {
    /// The state with which an empty log starts, as if it had deleted all earlier records itself. A leader
    /// sends it with OFFSET_MOVED_TO_TIERED_STORAGE.
    type 4, versions 0..=0;
    TieredStart {
        offset: Offset { 0.. },
        /// The leader epoch of the previous record; -1 if it is unknown.
        last_epoch: LeaderEpoch { 0.. },
        /// The producer snapshot at `offset`, unless all earlier records are deleted.
        snapshot: Option<SnapshotLocation> { 0.. },
    }
}

protocol::wire_struct! {
    /// The place of a producer snapshot in the bucket.
    SnapshotLocation {
        key: String { 0.. },
        position: u64 { 0.. },
        size: u64 { 0.. },
        /// Whether another cluster wrote it. This one may have given its producer ids to others, so only
        /// the open transactions count.
        is_inherited: bool { 0.. },
        /// Whether a leader has restarted its log at this snapshot. The transaction coordinator may have lost records
        /// too, and then gives the epochs of the snapshot's transactional producers out again.
        forgets_transactional: bool { 0.., tag 0 },
    }
}

/// The facts about a leader's log that its manifest is compared with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalLog {
    /// From the local log start offset to the log end offset.
    pub offsets: Range<Offset>,
    /// The leader epoch of the last record, even if it is deleted.
    pub last_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the record before the tiered offset, if the log has that record.
    pub epoch_before_tiered_offset: Option<LeaderEpoch>,
}

/// The relation of a leader's log to the remote log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lineage {
    /// The log continues it.
    Continues,
    /// The log lacks tiered records, or has others at their offsets.
    Diverges,
    /// The log starts above the tiered offset, because its retention deleted records before tiering began.
    /// The remote log has then expired too.
    StartsAfterExpiry,
    /// The log starts above the tiered offset, so the bucket has lost a manifest.
    LeavesGap,
}

impl Manifest {
    /// Compares a leader's log with the remote log.
    #[must_use]
    pub fn lineage(&self, log: &LocalLog) -> Lineage {
        if log.offsets.start > self.end_offset {
            return match self.end_offset < self.untiered_end {
                true => Lineage::StartsAfterExpiry,
                false => Lineage::LeavesGap,
            };
        }
        // Logs with the same epoch at one offset have the same records up to it (KIP-101), unless one was
        // rolled back: see `Manifest::probe`.
        let epochs =
            self.epoch_for_offset(self.end_offset.plus(-1)).zip(log.epoch_before_tiered_offset);
        match log.offsets.end < self.end_offset || epochs.is_some_and(|(own, other)| own != other) {
            true => Lineage::Diverges,
            false => Lineage::Continues,
        }
    }

    /// The start that an elected replica needs before it leads; `None` if its log can stay.
    #[must_use]
    pub fn start_for_leader(&self, log: &LocalLog) -> Option<TieredStart> {
        let lacks_producers = log.offsets == (self.end_offset..self.end_offset)
            && log.last_epoch.is_none()
            && self.end_offset > Offset(0);
        (lacks_producers || self.lineage(log) == Lineage::Diverges).then(|| self.tiered_start())
    }

    /// The start of an empty log at the tiered offset.
    #[must_use]
    pub fn tiered_start(&self) -> TieredStart {
        let snapshot = self.segments.last().map(|last| {
            let directory = self.directory_of(last);
            SnapshotLocation {
                key: directory.aux(last.start_offset, last.id),
                position: last.index_size,
                size: last.snapshot_size,
                is_inherited: directory != self.directory(),
                forgets_transactional: last.end_offset == self.restarted_at,
            }
        });
        let last_epoch = self.epoch_for_offset(self.end_offset.plus(-1)).unwrap_or(LeaderEpoch(-1));
        TieredStart { offset: self.end_offset, last_epoch, snapshot }
    }
}

/// A follower's log, as its fetch describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerLog {
    /// From its log start offset to its fetch offset.
    pub offsets: Range<Offset>,
    /// -1 for a log that is new or was discarded, and so has no producer state.
    pub last_epoch: LeaderEpoch,
}

/// The leader's decision on a follower's fetch.
#[derive(Clone, Debug, PartialEq)]
pub enum FollowerStart {
    /// Serve it from the local log.
    Continue,
    /// The follower discards its log, and starts here.
    Restart(TieredStart),
    /// The decision needs a confirmed manifest.
    Wait,
}

/// Decides whether a follower can fetch from the leader's local log, which starts at `local_start`. With
/// `skips_tiered`, a new follower starts at the tiered offset even if the leader has all records (KIP-1023).
#[must_use]
pub fn follower_start(
    follower: &FollowerLog,
    local_start: Offset,
    confirmed: Option<&Manifest>,
    skips_tiered: bool,
) -> FollowerStart {
    let is_new = follower.offsets.is_empty() && follower.last_epoch < LeaderEpoch(0);
    let can_skip = skips_tiered && confirmed.is_some_and(|it| !it.segments.is_empty());
    let can_continue = match is_new {
        true => follower.offsets.end == Offset(0) && local_start == Offset(0) && !can_skip,
        false => follower.offsets.end >= local_start,
    };
    match confirmed {
        _ if can_continue => FollowerStart::Continue,
        Some(manifest) if manifest.end_offset >= local_start => {
            FollowerStart::Restart(manifest.tiered_start())
        }
        _ => FollowerStart::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_data::manifest;

    /// A log whose record 29, if it has it, is of `epoch`.
    fn log(offsets: Range<i64>, epoch: Option<i32>) -> LocalLog {
        let epoch = epoch.map(LeaderEpoch);
        LocalLog {
            epoch_before_tiered_offset: epoch.filter(|_| offsets.contains(&29)),
            offsets: Offset(offsets.start)..Offset(offsets.end),
            last_epoch: epoch,
        }
    }

    #[test]
    fn only_the_snapshot_at_a_leaders_restart_forgets_transactional_producers() {
        let forgets = [0, 20, 30].map(|offset| {
            let manifest = Manifest { restarted_at: Offset(offset), ..manifest(3) };
            manifest.tiered_start().snapshot.unwrap().forgets_transactional
        });
        assert_eq!(forgets, [false, false, true]);
    }

    #[test]
    fn log_must_have_the_last_tiered_record_or_start_after_it() {
        let manifest = manifest(3);
        assert_eq!(manifest.lineage(&log(0..30, Some(4))), Lineage::Continues);
        assert_eq!(manifest.lineage(&log(30..35, Some(9))), Lineage::Continues);
        assert_eq!(manifest.lineage(&log(0..29, Some(4))), Lineage::Diverges);
        assert_eq!(manifest.lineage(&log(0..50, Some(3))), Lineage::Diverges);
        assert_eq!(manifest.lineage(&log(31..50, Some(4))), Lineage::LeavesGap);
        let enabled_later = Manifest { untiered_end: Offset(40), ..manifest };
        assert_eq!(enabled_later.lineage(&log(31..50, Some(4))), Lineage::StartsAfterExpiry);
    }

    #[test]
    fn unclean_leader_restarts_with_the_last_segments_snapshot() {
        let manifest = manifest(3);
        assert_eq!(manifest.start_for_leader(&log(30..30, Some(4))), None);
        assert!(manifest.start_for_leader(&log(30..30, None)).is_some(), "no producer state");
        let start = manifest.start_for_leader(&log(0..0, None)).unwrap();
        assert_eq!((start.offset, start.last_epoch), (Offset(30), LeaderEpoch(4)));
        let snapshot = start.snapshot.unwrap();
        assert_eq!((snapshot.position, snapshot.size, snapshot.is_inherited), (30, 10, false));
    }

    #[test]
    fn follower_restarts_if_it_is_new_or_behind_the_local_log() {
        let manifest = manifest(3);
        let restart = FollowerStart::Restart(manifest.tiered_start());
        let decide = |offsets: Range<i64>, epoch, local_start, confirmed, skips| {
            let offsets = Offset(offsets.start)..Offset(offsets.end);
            let follower = FollowerLog { offsets, last_epoch: LeaderEpoch(epoch) };
            follower_start(&follower, Offset(local_start), confirmed, skips)
        };
        assert_eq!(decide(0..0, -1, 0, Some(&manifest), true), restart);
        assert_eq!(decide(0..0, -1, 0, Some(&manifest), false), FollowerStart::Continue);
        assert_eq!(decide(0..0, -1, 0, None, true), FollowerStart::Continue);
        assert_eq!(decide(0..9, 0, 10, Some(&manifest), false), restart);
        assert_eq!(decide(0..9, 0, 10, None, false), FollowerStart::Wait);
        assert_eq!(decide(10..10, -1, 10, Some(&manifest), false), restart, "discarded");
        assert_eq!(decide(20..20, 2, 10, Some(&manifest), true), FollowerStart::Continue);
    }
}
