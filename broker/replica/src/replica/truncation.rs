//! Truncation of a follower's log where it diverges from the leader's (KIP-101, KIP-279, KIP-595).

use super::*;

/// A follower's reaction to OFFSET_OUT_OF_RANGE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutOfRange {
    /// Delete the whole log and restart it at the leader's log start offset.
    StartAnewAt(Offset),
    /// Fetch again: the leader should then report the diverging epoch.
    AskAgain,
}

impl Replica {
    /// Records that a follower's log was truncated. `producers` is rebuilt from the remaining log.
    pub fn truncated(&mut self, log: LogOffsets, producers: ProducerStates) {
        assert!(!matches!(self.role, Role::Leader(_)), "a leader must not truncate");
        self.truncations += 1;
        self.log = log;
        self.producers = producers;
        self.high_watermark = self.high_watermark.min(log.log_end_offset).max(log.log_start_offset);
        self.producers.high_watermark_moved(self.high_watermark);
        self.check();
    }
}

/// The offset to which a follower truncates. `(epoch, end)` is the leader's diverging epoch: its
/// largest epoch not above the follower's last, with that epoch's end offset. `own` is the same
/// lookup for `epoch` in the follower's log.
///
/// If the follower lacks that epoch, it truncates to the end of its own previous one, since later
/// records cannot be in the leader's log. The next fetch checks the earlier records.
#[must_use]
pub fn truncation_offset(
    (epoch, end): (LeaderEpoch, Offset),
    own: Option<(LeaderEpoch, Offset)>,
    log_end_offset: Offset,
) -> Offset {
    let cut = match own {
        Some((own_epoch, own_end)) if own_epoch == epoch => own_end.min(end),
        Some((_, own_end)) => own_end,
        None => end,
    };
    cut.min(log_end_offset)
}

/// Decides how a follower handles OFFSET_OUT_OF_RANGE, given the leader's log start offset.
#[must_use]
pub fn out_of_range(log: LogOffsets, leader_log_start_offset: Offset) -> OutOfRange {
    let is_empty = log.log_start_offset == log.log_end_offset;
    if log.log_end_offset < leader_log_start_offset
        || (is_empty && log.log_end_offset != leader_log_start_offset)
    {
        OutOfRange::StartAnewAt(leader_log_start_offset)
    } else {
        OutOfRange::AskAgain
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(epoch: i32, offset: i64) -> (LeaderEpoch, Offset) {
        (LeaderEpoch(epoch), Offset(offset))
    }

    #[test]
    fn truncates_to_the_smaller_end_offset_of_the_shared_epoch() {
        for (leader, own, cut) in [(5, 7, 5), (7, 5, 5), (20, 20, 10)] {
            assert_eq!(
                truncation_offset(end(2, leader), Some(end(2, own)), Offset(10)),
                Offset(cut),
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
        let log = |start, end| LogOffsets {
            log_start_offset: Offset(start),
            log_end_offset: Offset(end),
            synced_end: Offset(end),
        };
        let anew = |offset| OutOfRange::StartAnewAt(Offset(offset));
        assert_eq!(out_of_range(log(0, 10), Offset(20)), anew(20), "below the leader's log start");
        assert_eq!(out_of_range(log(30, 30), Offset(20)), anew(20), "empty, at another offset");
        assert_eq!(out_of_range(log(0, 30), Offset(20)), OutOfRange::AskAgain);
        assert_eq!(out_of_range(log(20, 20), Offset(20)), OutOfRange::AskAgain);
    }
}
