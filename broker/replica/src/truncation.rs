//! Truncation: how much of its log a follower removes when it does not match the leader's.

use protocol::{LeaderEpoch, Offset};

use crate::{LogOffsets, truncation_offset};

/// How to truncate a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    /// Remove the records from this offset on.
    To(Offset),
    /// Remove all records; the next one gets this offset.
    FullyAndStartAt(Offset),
}

impl Truncation {
    /// The truncation for a fetch response with a diverging epoch (KIP-595). `leader_end` and `own_end`
    /// are as for [`truncation_offset`]. `None` if it would remove nothing.
    #[must_use]
    pub fn for_diverging_epoch(
        log: LogOffsets,
        leader_end: (LeaderEpoch, Offset),
        own_end: Option<(LeaderEpoch, Offset)>,
        leader_log_start_offset: Offset,
    ) -> Option<Self> {
        let offset = truncation_offset(leader_end, own_end, log.log_end_offset);
        // An empty log can diverge only in its last epoch, which the truncation removes.
        let is_empty = log.log_start_offset == log.log_end_offset;
        // If the leader has deleted everything that would remain, it cannot be shown to match.
        let is_comparable =
            offset > leader_log_start_offset || log.log_start_offset >= leader_log_start_offset;
        (offset < log.log_end_offset || is_empty).then_some(match is_comparable {
            true => Self::To(offset),
            false => Self::FullyAndStartAt(leader_log_start_offset),
        })
    }

    /// The truncation for a fetched batch that starts before the fetch offset (KAFKA-6975).
    ///
    /// After DeleteRecords the leader's log can start inside a batch. A follower that is empty, or has
    /// only records that the leader deleted, restarts at that batch. `None` for any other follower.
    #[must_use]
    pub fn for_overlapping_batch(
        log: LogOffsets,
        base_offset: Offset,
        leader_log_start_offset: Offset,
    ) -> Option<Self> {
        let is_empty = log.log_start_offset == log.log_end_offset;
        (is_empty || log.log_end_offset <= leader_log_start_offset)
            .then_some(Self::FullyAndStartAt(base_offset))
    }

    /// The truncation to perform instead, if the log is compacted.
    ///
    /// Only an unclean election truncates below the high watermark. Compaction may then have dropped
    /// records in favor of ones that are now truncated, while the leader still has the dropped ones. So
    /// the whole log is fetched again. That also holds if only the active segment is truncated, since
    /// it may have been copied from a leader that had compacted it.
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
    /// Records that the leader's retention deleted are not lost. While the partition recovers from an
    /// unclean election the whole log counts: after a crash, the high watermark may understate the commit.
    #[must_use]
    pub fn first_lost_offset(
        self,
        log: LogOffsets,
        high_watermark: Offset,
        is_recovering: bool,
    ) -> Option<Offset> {
        let (Self::To(offset) | Self::FullyAndStartAt(offset)) = self;
        let committed_end = if is_recovering { log.log_end_offset } else { high_watermark };
        (log.log_start_offset < log.log_end_offset && offset < committed_end).then_some(offset)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Truncation::{FullyAndStartAt, To},
        *,
    };

    fn log(start: i64, end: i64) -> LogOffsets {
        LogOffsets {
            log_start_offset: Offset(start),
            log_end_offset: Offset(end),
            synced_end: Offset(end),
        }
    }

    #[test]
    fn diverging_log_keeps_only_a_prefix_that_the_leader_still_has() {
        let truncation = |log, leader_end, leader_start| {
            let leader_end = (LeaderEpoch(1), Offset(leader_end));
            Truncation::for_diverging_epoch(log, leader_end, None, Offset(leader_start))
        };
        assert_eq!(truncation(log(0, 10), 6, 2), Some(To(Offset(6))));
        assert_eq!(truncation(log(0, 10), 6, 6), Some(FullyAndStartAt(Offset(6))));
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
