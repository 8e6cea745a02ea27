//! The facts that retention needs beside the segments: when their records arrived, and whether the
//! log's settings have just become stricter. `partition.checksums` stores them.

use std::ops::Range;

use protocol::{Offset, Timestamp, api::fetch::RetentionChange};

use crate::LogConfig;

/// The time of a change until a retention check gives it the cluster's.
const NOT_STAMPED: Timestamp = Timestamp(i64::MAX);

/// An arrival that is further ahead of the cluster's time than this comes from a wrong clock.
const ARRIVAL_AHEAD_MS_MAX: i64 = 60_000;

protocol::wire_struct! {
    /// The settings that decide which records a log keeps. The highest value of a type is no limit.
    #[derive(Copy, Eq)]
    Limits {
        /// With the time for which it waits for share groups.
        retention_ms: i64 { 0.. },
        retention_bytes: u64 { 0.. },
        is_compacted: bool { 0.. },
        ignores_arrival: bool { 0.., tag 0 },
    }
}

protocol::wire_struct! {
    /// Records that had all arrived at their leader by `time`.
    #[derive(Copy, Eq)]
    Arrival {
        start_offset: Offset { 0.. },
        end_offset: Offset { 0.. },
        time: Timestamp { 0.. },
    }
}

protocol::wire_struct! {
    /// One log's facts.
    #[derive(Eq)]
    RetentionRecord {
        /// The settings in force.
        limits: Limits { 0.. },
        /// The most generous ones since the last day without a stricter setting.
        former_limits: Limits { 0.. },
        /// When a setting last became stricter; -1 if that no longer matters.
        changed_at: Timestamp { 0.. },
        /// The offsets that a lowered retention has removed last. Their segments go to the trash.
        trashed_from: Offset { 0.. },
        trashed_until: Offset { 0.. },
        /// Ascending, and about one for each segment. They go by offset, so that they outlast a repair,
        /// and fit the segments of any replica. The records of earlier releases have none.
        arrivals: Vec<Arrival> { 0.. },
        /// The log end offset up to which `arrivals` is complete.
        recorded_end: Offset { 0.. },
        /// The records before this offset are from before compaction. Their first one may come long after
        /// the change, because it waits for a roll. 0 once it has come.
        uncompacted_end: Offset { 0.., tag 0 },
        /// The offset before which DeleteRecords has deleted the records.
        deleted_before: Offset { 0.., tag 1 },
    }
}

impl Limits {
    pub(crate) fn of(config: &LogConfig) -> Self {
        let retention_ms = config.retention_ms.or(config.source_retention_ms);
        let retention_ms = retention_ms.map(|ms| ms.saturating_add(config.retention_hold_ms));
        let retention_bytes = config.retention_bytes.or(config.source_retention_bytes);
        Self {
            retention_ms: retention_ms.filter(|_| config.delete).unwrap_or(i64::MAX),
            retention_bytes: retention_bytes.filter(|_| config.delete).unwrap_or(u64::MAX),
            is_compacted: config.compact,
            ignores_arrival: !config.ages_from_arrival,
        }
    }

    fn most_generous(self, other: Self) -> Self {
        Self {
            retention_ms: self.retention_ms.max(other.retention_ms),
            retention_bytes: self.retention_bytes.max(other.retention_bytes),
            is_compacted: self.is_compacted && other.is_compacted,
            ignores_arrival: self.ignores_arrival && other.ignores_arrival,
        }
    }
}

impl RetentionRecord {
    /// The record of a log that has always had these settings.
    pub(crate) fn new(limits: Limits) -> Self {
        Self { limits, former_limits: limits, ..Self::default() }
    }

    /// The record of a log whose former retention is unknown, and so may have been any.
    pub(crate) fn after_unknown_retention(limits: Limits) -> Self {
        let mut record =
            Self::new(Limits { retention_ms: i64::MAX, retention_bytes: u64::MAX, ..limits });
        record.set_limits(limits);
        record
    }

    /// Returns whether the settings have changed.
    pub(crate) fn set_limits(&mut self, limits: Limits) -> bool {
        let before = std::mem::replace(&mut self.limits, limits);
        if before.most_generous(limits) != limits {
            self.changed_at = NOT_STAMPED;
        }

        let is_recent = self.changed_at >= Timestamp(0);
        self.former_limits =
            if is_recent { self.former_limits.most_generous(limits) } else { limits };
        before != limits
    }

    /// The recent change, for the followers; the default if there is none.
    pub(crate) fn change(&self) -> RetentionChange {
        if self.changed_at < Timestamp(0) && self.uncompacted_end == Offset(0) {
            return RetentionChange::default();
        }

        let Limits { retention_ms, retention_bytes, is_compacted, ignores_arrival } =
            self.former_limits;
        RetentionChange {
            changed_at: self.changed_at,
            retention_ms,
            retention_bytes: i64::try_from(retention_bytes).unwrap_or(i64::MAX),
            is_compacted,
            ignores_arrival,
            uncompacted_end: self.uncompacted_end,
        }
    }

    /// Adds the leader's [`RetentionRecord::change`] to this log's own. The log is compacted up to `cleaned_end`.
    pub(crate) fn adopt_change(&mut self, change: &RetentionChange, cleaned_end: Offset) {
        if change.uncompacted_end > cleaned_end {
            self.uncompacted_end = self.uncompacted_end.max(change.uncompacted_end);
        }
        if change.changed_at < Timestamp(0) {
            return;
        }

        let retention_bytes = match change.retention_bytes {
            i64::MAX => u64::MAX,
            bytes => bytes.unsigned_abs(),
        };
        let RetentionChange { retention_ms, is_compacted, ignores_arrival, .. } = *change;
        let former = Limits { retention_ms, retention_bytes, is_compacted, ignores_arrival };
        self.former_limits = self.former_limits.most_generous(former);
        self.changed_at = self.changed_at.max(change.changed_at);
    }

    /// Whether recent settings kept records for longer, or more of them.
    pub(crate) fn is_lowered(&self) -> bool {
        self.limits.retention_ms < self.former_limits.retention_ms
            || self.limits.retention_bytes < self.former_limits.retention_bytes
            || (self.limits.ignores_arrival && !self.former_limits.ignores_arrival)
    }

    /// Whether recent settings did not compact the log, and the present ones do.
    pub(crate) fn is_newly_compacted(&self) -> bool {
        self.limits.is_compacted && !self.former_limits.is_compacted
    }

    /// Forgets the former settings `trash_ms` after the last stricter one, and lowers the times that are
    /// ahead of the cluster's, which is `now`. Returns whether anything has changed.
    pub(crate) fn review(&mut self, now: Timestamp, expiry_time: Timestamp, trash_ms: i64) -> bool {
        let changed_at = self.changed_at;
        if changed_at > now {
            self.changed_at = now;
        } else if expiry_time.0.saturating_sub(changed_at.0) >= trash_ms {
            self.changed_at = Timestamp::default();
            self.former_limits = self.limits;
        }

        let mut has_changed = self.changed_at != changed_at;
        for arrival in &mut self.arrivals {
            if arrival.time.0.saturating_sub(now.0) > ARRIVAL_AHEAD_MS_MAX {
                arrival.time = now;
                has_changed = true;
            }
        }
        has_changed
    }

    pub(crate) fn trashed(&self) -> Range<Offset> {
        self.trashed_from..self.trashed_until
    }

    /// Records that the records up to `end` had arrived by `time`, unless that is -1. They are in the
    /// segment at `base_offset`, or in later ones.
    pub(crate) fn add_arrival(&mut self, base_offset: Offset, end: Offset, time: Timestamp) {
        let start_offset = std::mem::replace(&mut self.recorded_end, end).max(base_offset);
        if time < Timestamp(0) || start_offset >= end {
            return;
        }

        match self.arrivals.last_mut().filter(|last| last.start_offset >= base_offset) {
            Some(last) => {
                last.end_offset = end;
                last.time = last.time.max(time);
            }
            None => {
                // Most logs have one segment.
                self.arrivals.reserve_exact(usize::from(self.arrivals.is_empty()));
                self.arrivals.push(Arrival { start_offset, end_offset: end, time });
            }
        }
    }

    /// The latest arrival of a record with one of these offsets; -1 if none is recorded.
    pub(crate) fn arrival_of(&self, offsets: &Range<Offset>) -> Timestamp {
        let first = self.arrivals.partition_point(|arrival| arrival.end_offset <= offsets.start);
        let overlapping =
            self.arrivals[first..].iter().take_while(|arrival| arrival.start_offset < offsets.end);
        overlapping.map(|arrival| arrival.time).max().unwrap_or_default()
    }

    /// Joins the arrivals within `offsets`, whose segments have become one.
    pub(crate) fn join_arrivals(&mut self, offsets: &Range<Offset>) {
        self.arrivals.dedup_by(|later, earlier| {
            let is_within =
                offsets.start <= earlier.start_offset && later.end_offset <= offsets.end;
            if is_within {
                earlier.end_offset = later.end_offset;
                earlier.time = earlier.time.max(later.time);
            }
            is_within
        });
    }

    /// Forgets the records outside `offsets`, which are those of the log's segments.
    pub(crate) fn restrict_to(&mut self, offsets: &Range<Offset>) {
        self.arrivals.retain(|arrival| {
            offsets.start < arrival.end_offset && arrival.start_offset < offsets.end
        });
        if let Some(last) = self.arrivals.last_mut() {
            last.end_offset = last.end_offset.min(offsets.end);
        }

        self.recorded_end = self.recorded_end.min(offsets.end);
        self.trashed_until = self.trashed_until.min(offsets.end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 1000;

    fn keeping(retention_ms: i64) -> Limits {
        Limits { retention_ms, retention_bytes: u64::MAX, ..Limits::default() }
    }

    fn is_lowered_at(record: &mut RetentionRecord, time: i64) -> bool {
        record.review(Timestamp(time), Timestamp(time), DAY);
        record.is_lowered()
    }

    #[test]
    fn retention_counts_as_lowered_for_a_day_from_the_next_check() {
        let mut record = RetentionRecord::new(keeping(700));
        assert!(!is_lowered_at(&mut record, 5000));

        record.set_limits(keeping(3));
        assert_eq!(
            [9000, 9999, 10_000].map(|at| is_lowered_at(&mut record, at)),
            [true, true, false]
        );
    }

    #[test]
    fn second_change_is_compared_with_the_most_generous_settings() {
        let mut record = RetentionRecord::new(keeping(700));
        let lowered = [3, 50, 700, 900, 800].map(|retention_ms| {
            record.set_limits(keeping(retention_ms));
            is_lowered_at(&mut record, 5000)
        });
        assert_eq!(lowered, [true, true, false, false, true]);
    }

    #[test]
    fn new_replica_ends_its_leaders_change_at_the_same_time() {
        let mut leader = RetentionRecord::new(keeping(700));
        leader.set_limits(keeping(3));
        assert!(is_lowered_at(&mut leader, 5000));

        let mut follower = RetentionRecord::new(keeping(3));
        follower.adopt_change(&leader.change(), Offset(0));
        assert_eq!(follower, leader);

        assert_eq!([5999, 6000].map(|at| is_lowered_at(&mut follower, at)), [true, false]);
        assert_eq!(follower.change(), RetentionChange::default());
    }

    #[test]
    fn each_new_cleanup_policy_is_stricter_in_its_own_way() {
        let compacted = Limits { is_compacted: true, ..keeping(i64::MAX) };
        let after = |before, after| {
            let mut record = RetentionRecord::new(before);
            record.set_limits(after);
            (record.is_lowered(), record.is_newly_compacted())
        };
        assert_eq!(after(keeping(700), compacted), (false, true));
        assert_eq!(after(compacted, keeping(700)), (true, false));
    }

    #[test]
    fn end_of_the_wait_for_share_groups_or_of_arrival_times_lowers_the_retention() {
        let config = |retention_ms, retention_hold_ms, ages_from_arrival| LogConfig {
            retention_ms: Some(retention_ms),
            retention_hold_ms,
            ages_from_arrival,
            ..LogConfig::default()
        };
        let is_lowered_by = |after: LogConfig| {
            let mut record = RetentionRecord::new(Limits::of(&config(7, 28, true)));
            record.set_limits(Limits::of(&after));
            record.is_lowered()
        };

        let changes = [config(14, 0, true), config(35, 0, true), config(7, 28, false)];
        assert_eq!(changes.map(is_lowered_by), [true, false, true]);
    }

    #[test]
    fn arrivals_follow_the_segments_through_compaction_and_truncation() {
        let mut record = RetentionRecord::new(keeping(700));
        for (base_offset, end, time) in [(0, 5, -1), (5, 7, 10), (5, 9, 20), (9, 12, 30)] {
            record.add_arrival(Offset(base_offset), Offset(end), Timestamp(time));
        }
        let times = |record: &RetentionRecord| {
            [0, 5, 10].map(|offset| record.arrival_of(&(Offset(offset)..Offset(offset + 1))).0)
        };
        assert_eq!((times(&record), record.arrivals.len()), ([-1, 20, 30], 2));

        record.join_arrivals(&(Offset(0)..Offset(12)));
        assert_eq!((times(&record), record.arrivals.len()), ([-1, 30, 30], 1));

        record.restrict_to(&(Offset(0)..Offset(10)));
        assert_eq!(times(&record), [-1, 30, -1]);
    }

    #[test]
    fn arrival_from_a_clock_that_was_ahead_counts_from_the_next_check() {
        let mut record = RetentionRecord::new(keeping(700));
        record.add_arrival(Offset(0), Offset(5), Timestamp(i64::MAX));

        assert!(record.review(Timestamp(5000), Timestamp(5000), DAY));
        assert_eq!(record.arrival_of(&(Offset(0)..Offset(5))), Timestamp(5000));
        assert!(!record.review(Timestamp(6000), Timestamp(6000), DAY));
    }
}
