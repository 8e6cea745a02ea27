//! Truncation of a follower's log where it diverges from the leader's (KIP-101, KIP-279, KIP-595).

use storage::EpochEnd;

use super::*;

/// How to truncate a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    /// Remove the records from this offset on.
    To(Offset),
    /// Remove all records; the next one gets this offset.
    FullyAndStartAt(Offset),
}

impl Truncation {
    /// The truncation for a fetch response with a diverging epoch (KIP-595). `leader_end` and
    /// `own_end` are `leader` and `own` of [`truncation_offset`]. `None` if it would remove nothing.
    #[must_use]
    pub fn for_diverging_epoch(
        log: LogOffsets,
        leader_end: EpochEnd,
        own_end: Option<EpochEnd>,
        leader_log_start_offset: Offset,
    ) -> Option<Self> {
        let offset = truncation_offset(leader_end, own_end, log.log_end_offset);

        // An empty log can diverge only in its last epoch, which the truncation removes.
        if offset >= log.log_end_offset && !log.is_empty() {
            return None;
        }

        // Records that either log has deleted cannot be shown to match, so they must not stay in
        // the segments or in the producer state.
        let keeps_start = offset == log.log_start_offset && offset >= leader_log_start_offset;
        let is_comparable = offset > log.log_start_offset.max(leader_log_start_offset);
        if keeps_start || is_comparable {
            Some(Self::To(offset))
        } else {
            Some(Self::FullyAndStartAt(offset.max(leader_log_start_offset)))
        }
    }

    /// The truncation for a fetched batch that starts before the fetch offset (KAFKA-6975).
    ///
    /// After DeleteRecords the leader's log can start inside a batch. A follower that is empty, or
    /// has only records that the leader deleted, restarts at that batch. `None` for any other
    /// follower.
    #[must_use]
    pub fn for_overlapping_batch(
        log: LogOffsets,
        base_offset: Offset,
        leader_log_start_offset: Offset,
    ) -> Option<Self> {
        let has_nothing_to_keep = log.is_empty() || log.log_end_offset <= leader_log_start_offset;
        has_nothing_to_keep.then_some(Self::FullyAndStartAt(base_offset))
    }

    /// The truncation for OFFSET_OUT_OF_RANGE. `None` if the follower should fetch again: the
    /// leader should then report the diverging epoch.
    #[must_use]
    pub fn for_out_of_range(log: LogOffsets, leader_log_start_offset: Offset) -> Option<Self> {
        let is_behind = log.log_end_offset < leader_log_start_offset;
        let is_empty_elsewhere = log.is_empty() && log.log_end_offset != leader_log_start_offset;
        (is_behind || is_empty_elsewhere).then_some(Self::FullyAndStartAt(leader_log_start_offset))
    }

    /// The truncation to perform instead, if the log is compacted.
    ///
    /// Only an unclean election truncates below the high watermark. Compaction may then have
    /// dropped records in favor of ones that are now truncated, while the leader still has the
    /// dropped ones. So the whole log is fetched again. That also holds if only the active segment
    /// is truncated, since it may have been copied from a leader that had compacted it.
    #[must_use]
    pub fn of_compacted_log(self, log_start_offset: Offset, high_watermark: Offset) -> Self {
        match self {
            Self::To(offset) if offset < high_watermark => {
                Self::FullyAndStartAt(offset.min(log_start_offset))
            }
            truncation => truncation,
        }
    }

    /// The offset from which records that may have been acknowledged are lost, if any are.
    ///
    /// Records that the leader's retention deleted are not lost. While the partition recovers from
    /// an unclean election the whole log counts: after a crash, committed records may lie above
    /// the high watermark.
    #[must_use]
    pub fn first_lost_offset(
        self,
        log: LogOffsets,
        high_watermark: Offset,
        is_recovering: bool,
    ) -> Option<Offset> {
        let (Self::To(offset) | Self::FullyAndStartAt(offset)) = self;
        let committed_end = if is_recovering { log.log_end_offset } else { high_watermark };
        (!log.is_empty() && offset < committed_end).then_some(offset)
    }
}

impl Replica {
    /// Records that a follower's log was truncated. `producers` is rebuilt from the remaining log.
    pub fn truncated(&mut self, log: LogOffsets, producers: ProducerStates) {
        assert!(!matches!(self.role, Role::Leader(_)), "a leader must not truncate");

        // The new count makes the responses to fetches in flight stale.
        self.truncations += 1;

        // This is the only place where the high watermark can decrease.
        self.log = log;
        self.high_watermark = self.high_watermark.min(log.log_end_offset).max(log.log_start_offset);
        self.set_producers(producers);
        self.assert_invariants();
    }
}

/// The offset to which a follower truncates. `leader` is the diverging epoch: the leader's
/// largest epoch not above the follower's last, with that epoch's end offset. `own` is the same
/// lookup for `leader.epoch` in the follower's log.
///
/// If the follower lacks that epoch, it truncates to the end of its own previous one, since later
/// records cannot be in the leader's log. The next fetch checks the earlier records.
#[must_use]
pub fn truncation_offset(
    leader: EpochEnd,
    own: Option<EpochEnd>,
    log_end_offset: Offset,
) -> Offset {
    let truncate_to = match own {
        // Both logs have the epoch, and agree up to the earlier of its two ends.
        Some(own) if own.epoch == leader.epoch => own.end_offset.min(leader.end_offset),
        // This log lacks the epoch, so the leader's end offset says nothing about it (KIP-279).
        Some(own) => own.end_offset,
        None => leader.end_offset,
    };
    truncate_to.min(log_end_offset)
}

#[cfg(test)]
mod tests {
    use super::{
        Truncation::{FullyAndStartAt, To},
        *,
    };

    fn end(epoch: i32, offset: i64) -> EpochEnd {
        EpochEnd { epoch: LeaderEpoch(epoch), end_offset: Offset(offset) }
    }

    #[test]
    fn truncates_to_the_smaller_end_offset_of_the_shared_epoch() {
        for (leader, own, truncate_to) in [(5, 7, 5), (7, 5, 5), (20, 20, 10)] {
            assert_eq!(
                truncation_offset(end(2, leader), Some(end(2, own)), Offset(10)),
                Offset(truncate_to),
                "{leader} {own}"
            );
        }
    }

    #[test]
    fn unknown_leader_epoch_truncates_to_the_end_of_the_previous_epoch() {
        // KIP-279: the leader's end offset for epoch 2 does not apply to the follower's epoch 1.
        assert_eq!(truncation_offset(end(2, 8), Some(end(1, 6)), Offset(10)), Offset(6));
        assert_eq!(truncation_offset(end(2, 4), Some(end(1, 6)), Offset(10)), Offset(6));
    }

    #[test]
    fn follower_without_epochs_truncates_to_the_leaders_end_offset() {
        assert_eq!(truncation_offset(end(2, 8), None, Offset(10)), Offset(8));
        assert_eq!(truncation_offset(end(2, 80), None, Offset(10)), Offset(10));
    }

    #[test]
    fn log_without_overlap_restarts_at_the_leaders_start_offset() {
        let truncation = |log| Truncation::for_out_of_range(log, Offset(20));
        let restart = Some(FullyAndStartAt(Offset(20)));
        assert_eq!(truncation(log(0, 10)), restart, "below the leader's log start");
        assert_eq!(truncation(log(30, 30)), restart, "empty, at another offset");
        assert_eq!(truncation(log(0, 30)), None);
        assert_eq!(truncation(log(20, 20)), None);
    }

    fn log(start: i64, end: i64) -> LogOffsets {
        LogOffsets {
            log_start_offset: Offset(start),
            log_end_offset: Offset(end),
            synced_end: Offset(end),
        }
    }

    #[test]
    fn diverging_log_keeps_only_a_prefix_that_both_still_have() {
        let truncation = |log, leader_end, leader_start| {
            let leader_end = end(1, leader_end);
            Truncation::for_diverging_epoch(log, leader_end, None, Offset(leader_start))
        };
        assert_eq!(truncation(log(0, 10), 6, 2), Some(To(Offset(6))));
        assert_eq!(truncation(log(0, 10), 6, 6), Some(FullyAndStartAt(Offset(6))));
        assert_eq!(truncation(log(8, 10), 6, 2), Some(FullyAndStartAt(Offset(6))));
        assert_eq!(truncation(log(2, 10), 2, 10), Some(FullyAndStartAt(Offset(10))));
        assert_eq!(truncation(log(0, 10), 10, 2), None);
        assert_eq!(truncation(log(10, 10), 10, 2), Some(To(Offset(10))));
    }

    #[test]
    fn overlapping_batch_restarts_only_a_log_without_comparable_records() {
        let truncation = |log| Truncation::for_overlapping_batch(log, Offset(3), Offset(5));
        assert_eq!(truncation(log(6, 6)), Some(FullyAndStartAt(Offset(3))));
        assert_eq!(truncation(log(0, 5)), Some(FullyAndStartAt(Offset(3))));
        assert_eq!(truncation(log(0, 6)), None);
    }

    #[test]
    fn compacted_log_restarts_when_truncated_below_the_high_watermark() {
        let widened = |offset| To(Offset(offset)).of_compacted_log(Offset(2), Offset(8));
        assert_eq!(widened(8), To(Offset(8)));
        assert_eq!(widened(7), FullyAndStartAt(Offset(2)));
    }

    #[test]
    fn loss_counts_from_the_high_watermark_unless_recovering() {
        let lost = |offset, log, is_recovering| {
            To(Offset(offset)).first_lost_offset(log, Offset(8), is_recovering)
        };
        assert_eq!(lost(7, log(0, 10), false), Some(Offset(7)));
        assert_eq!(lost(8, log(0, 10), false), None);
        assert_eq!(lost(8, log(0, 10), true), Some(Offset(8)));
        assert_eq!(lost(7, log(8, 8), false), None);
    }
}
