//! Selects, from the logs of one partition, those that have every committed record.
//!
//! The log whose last record has the highest leader epoch, and then the longest, has all records
//! that were committed up to that epoch. One case remains, as in figure 8 of the Raft paper: a
//! later leader may have committed older records without writing one of its own, so that the
//! highest epoch belongs to records that were never committed. High watermarks reveal that case,
//! except those from before a lossy election, which gave up what its leader lacked.

use protocol::{LeaderEpoch, Offset};

protocol::wire_struct! {
    /// The end of a replica's log.
    #[derive(Copy, Eq)]
    LogPosition {
        /// The leader epoch of the last record; -1 if the log has no records.
        last_epoch: LeaderEpoch { 0.. },
        /// The first offset of that epoch in the log.
        last_epoch_start: Offset { 0.. },
        log_end_offset: Offset { 0.. },
        high_watermark: Offset { 0.. },
        /// If all records were deleted, an epoch that none of them exceeded; otherwise, or if it is
        /// unknown, -1.
        emptied_epoch: LeaderEpoch { 0.., tag 0 },
    }
}

/// Orders logs by their last leader epoch, and then by their log end offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogRank {
    last_epoch: LeaderEpoch,
    log_end_offset: Offset,
}

impl LogPosition {
    /// This log's place in the order of logs.
    #[must_use]
    pub fn rank(&self) -> LogRank {
        LogRank { last_epoch: self.last_epoch, log_end_offset: self.log_end_offset }
    }

    /// Whether this log lacks offsets that `other` knows to be committed, although it ranks higher.
    fn lacks_committed_of(&self, other: &Self, lossy_epoch: LeaderEpoch) -> bool {
        // The lossy election gave up the other log's records. Those in their place may be
        // acknowledged, although a crash has set this log's high watermark back.
        let other_epoch = other.last_epoch.max(other.emptied_epoch);
        if (LeaderEpoch(0)..lossy_epoch).contains(&other_epoch) && lossy_epoch <= self.last_epoch {
            return false;
        }

        if other.last_epoch < LeaderEpoch(0) {
            // Retention has emptied the other log.
            return self.log_end_offset < other.high_watermark;
        }

        // If records of the higher epoch are committed, an unclean election has overruled `other`.
        let is_uncommitted = self.high_watermark <= self.last_epoch_start;
        self.last_epoch > other.last_epoch
            && is_uncommitted
            && self.last_epoch_start < other.high_watermark
    }
}

/// The rank of the most complete logs. Logs of equal rank have the same records.
/// `lossy_epoch` is that of the partition's last lossy election.
pub(crate) fn best_rank(logs: &[LogPosition], lossy_epoch: LeaderEpoch) -> Option<LogRank> {
    let is_complete =
        |log: &&LogPosition| !logs.iter().any(|other| log.lacks_committed_of(other, lossy_epoch));
    let best = logs.iter().filter(is_complete).map(LogPosition::rank).max();
    best.or_else(|| logs.iter().map(LogPosition::rank).max())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The best of logs given as (last epoch, its start, log end, high watermark).
    fn best(logs: &[(i32, i64, i64, i64)]) -> Option<(i32, i64)> {
        best_after_loss(-1, logs)
    }

    fn best_after_loss(lossy_epoch: i32, logs: &[(i32, i64, i64, i64)]) -> Option<(i32, i64)> {
        let position = |&(epoch, start, end, high_watermark): &(i32, i64, i64, i64)| LogPosition {
            last_epoch: LeaderEpoch(epoch),
            last_epoch_start: Offset(start),
            log_end_offset: Offset(end),
            high_watermark: Offset(high_watermark),
            ..LogPosition::default()
        };
        let logs: Vec<_> = logs.iter().map(position).collect();
        best_rank(&logs, LeaderEpoch(lossy_epoch))
            .map(|rank| (rank.last_epoch.0, rank.log_end_offset.0))
    }

    #[test]
    fn later_epoch_wins_over_a_longer_log() {
        assert_eq!(best(&[(1, 0, 90, 10), (2, 10, 12, 10), (2, 10, 11, 10)]), Some((2, 12)));
        assert_eq!(best(&[]), None);
    }

    #[test]
    fn uncommitted_epoch_loses_to_records_committed_after_it() {
        assert_eq!(best(&[(2, 5, 9, 5), (1, 0, 6, 6)]), Some((1, 6)));
    }

    #[test]
    fn records_committed_after_an_unclean_election_win() {
        assert_eq!(best(&[(2, 5, 9, 7), (1, 0, 20, 20)]), Some((2, 9)));
    }

    #[test]
    fn high_watermark_does_not_count_across_a_lossy_election() {
        let logs = [(4, 5, 9, 5), (2, 0, 6, 6)];
        for (lossy_epoch, best) in [(2, (2, 6)), (3, (4, 9)), (4, (4, 9)), (5, (2, 6))] {
            assert_eq!(best_after_loss(lossy_epoch, &logs), Some(best), "{lossy_epoch}");
        }
    }

    #[test]
    fn emptied_log_loses_if_a_lossy_election_gave_it_up() {
        let written_since = LogPosition {
            last_epoch: LeaderEpoch(3),
            last_epoch_start: Offset(20),
            log_end_offset: Offset(40),
            ..LogPosition::default()
        };
        for (epoch, is_given_up) in [(2, true), (3, false), (-1, false)] {
            let emptied = LogPosition {
                log_end_offset: Offset(50),
                high_watermark: Offset(50),
                emptied_epoch: LeaderEpoch(epoch),
                ..LogPosition::default()
            };
            let winner = if is_given_up { written_since } else { emptied };
            let best = best_rank(&[written_since, emptied], LeaderEpoch(3));
            assert_eq!(best, Some(winner.rank()), "{epoch}");
        }
    }

    #[test]
    fn log_emptied_by_retention_wins_only_over_logs_that_end_before_it() {
        assert_eq!(best(&[(-1, 50, 50, 50), (1, 0, 10, 10)]), Some((-1, 50)));
        assert_eq!(best(&[(-1, 50, 50, 50), (1, 0, 60, 10)]), Some((1, 60)));
    }
}
