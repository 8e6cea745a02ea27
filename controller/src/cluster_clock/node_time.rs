//! A node's times for expiry and for timestamps, from its own clock and the majority's.

use std::time::Duration;

use protocol::{Timestamp, bug};
use tokio::time::Instant;

use super::{
    reading::{DIFFERENCE_MS_MAX, Reading},
    steady::SteadyClock,
};

/// How long a skew must last before it is reported. A message that has waited for a paused process
/// looks like a skew until the next one arrives.
const REPORT_DELAY: Duration = Duration::from_secs(3);

/// The local clock relative to the majority's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Skew {
    Behind,
    Small,
    Ahead,
}

/// Each method takes a current reading of the local clock.
#[derive(Debug)]
pub(super) struct NodeTime {
    steady: SteadyClock,
    /// The last time from the active controller.
    majority: Option<Reading>,
    /// The skew against that time, and since when it has been the same.
    observed: Skew,
    observed_since: Instant,
    reported: Skew,
}

impl NodeTime {
    pub(super) fn new(local: Reading) -> Self {
        Self {
            steady: SteadyClock::new(local),
            majority: None,
            observed: Skew::Small,
            observed_since: local.at,
            reported: Skew::Small,
        }
    }

    /// Takes the majority's time. Returns the skew if a change of it is to be reported.
    pub(super) fn follow(&mut self, majority: Reading, local: Reading) -> Option<Skew> {
        self.majority = Some(majority);

        let skew = self.skew(local);
        if skew == Skew::Small {
            self.steady.confirm(local);
        }

        if skew != self.observed {
            self.observed = skew;
            self.observed_since = local.at;
        }

        let has_lasted = local.at.saturating_duration_since(self.observed_since) >= REPORT_DELAY;
        if !has_lasted || skew == self.reported {
            return None;
        }

        self.reported = skew;
        Some(skew)
    }

    pub(super) fn expiry_time(&self, local: Reading) -> Timestamp {
        if bug!(ExpiryTrustsLocalClock) {
            return local.time;
        }

        self.majority.map_or(Timestamp(0), |majority| local.time.min(majority.time_at(local.at)))
    }

    /// The majority's time varies with the latency of its messages. So it replaces only a local time
    /// that is far behind, with which data would expire early.
    pub(super) fn stamp_time(&self, local: Reading) -> Timestamp {
        match self.majority {
            Some(majority) if self.skew(local) == Skew::Behind => majority.time_at(local.at),
            _ => local.time,
        }
    }

    pub(super) fn steady_time(&mut self, local: Reading) -> Timestamp {
        self.steady.time(local)
    }

    pub(super) fn skew_ms(&self, local: Reading) -> i64 {
        self.majority.map_or(0, |majority| local.ms_ahead_of(majority))
    }

    /// The skew, or 0 if it is small. `None` until the majority's time is known.
    pub(super) fn large_skew_ms(&self, local: Reading) -> Option<i64> {
        self.majority?;
        Some(if self.skew(local) == Skew::Small { 0 } else { self.skew_ms(local) })
    }

    pub(super) fn lasting_skew_ms(&self, local: Reading) -> i64 {
        let is_lasting = self.reported != Skew::Small && self.skew(local) == self.reported;
        if is_lasting { self.skew_ms(local) } else { 0 }
    }

    fn skew(&self, local: Reading) -> Skew {
        match self.skew_ms(local) {
            skew_ms if skew_ms > DIFFERENCE_MS_MAX => Skew::Ahead,
            skew_ms if skew_ms < -DIFFERENCE_MS_MAX => Skew::Behind,
            _ => Skew::Small,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_clock::reading::Timeline;

    const MONTH: i64 = 30 * Timeline::DAY;

    /// A node that has received the true time at its start.
    fn following(timeline: Timeline) -> NodeTime {
        let start = timeline.read(0, 0);
        let mut node = NodeTime::new(start);
        node.follow(start, start);
        node
    }

    #[test]
    fn nothing_expires_before_the_majoritys_time_is_known() {
        let local = Timeline::new().read(0, MONTH);
        let node = NodeTime::new(local);
        assert_eq!(node.expiry_time(local), Timestamp(0));
        assert_eq!(node.stamp_time(local), local.time);
    }

    #[test]
    fn expiry_follows_the_earlier_clock_also_without_a_controller() {
        let timeline = Timeline::new();
        let node = following(timeline);

        for elapsed in [1, MONTH] {
            let expiry_time = |skew| node.expiry_time(timeline.read(elapsed, skew));
            let skews =
                [MONTH, 1, -MONTH].map(|skew| Timeline::skew_of(expiry_time(skew), elapsed));
            assert_eq!(skews, [0, 0, -MONTH]);
        }
    }

    #[test]
    fn stamp_replaces_only_a_time_that_is_far_behind() {
        let timeline = Timeline::new();
        let node = following(timeline);

        let stamp_time = |skew| node.stamp_time(timeline.read(1, skew));
        let skews = [MONTH, -5, -MONTH].map(|skew| Timeline::skew_of(stamp_time(skew), 1));
        assert_eq!(skews, [MONTH, -5, 0]);
    }

    #[test]
    fn lasting_skew_and_its_end_are_each_reported_once() {
        let timeline = Timeline::new();
        let mut node = following(timeline);
        let mut follow =
            |elapsed, skew| node.follow(timeline.read(elapsed, 0), timeline.read(elapsed, skew));

        let reports = [1, 4, 5].map(|elapsed| follow(elapsed, MONTH));
        assert_eq!(reports, [None, Some(Skew::Ahead), None]);

        let reports = [6, 9].map(|elapsed| follow(elapsed, 0));
        assert_eq!(reports, [None, Some(Skew::Small)]);

        let reports = [10, 13].map(|elapsed| follow(elapsed, -60));
        assert_eq!(reports, [None, Some(Skew::Behind)]);
        assert_eq!(node.lasting_skew_ms(timeline.read(14, -60)), -60_000);
        assert_eq!(node.lasting_skew_ms(timeline.read(14, 0)), 0);
    }

    #[test]
    fn step_forward_counts_at_once_only_if_it_reaches_the_majoritys_time() {
        let timeline = Timeline::new();
        let mut node = NodeTime::new(timeline.read(0, -60));
        let mut vote = |elapsed, majority_skew, skew| {
            let local = timeline.read(elapsed, skew);
            node.follow(timeline.read(elapsed, majority_skew), local);
            Timeline::skew_of(node.steady_time(local), elapsed)
        };

        assert_eq!(vote(1, 0, MONTH), -60, "a step beyond the majority's time");
        assert_eq!(vote(2, 0, 0), 0, "the correction of a clock that was behind");
        assert_eq!(vote(3, -MONTH, -MONTH), -MONTH, "a step back of most clocks");
        assert_eq!(vote(4, -MONTH, 0), 0, "its correction");
    }

    #[test]
    fn late_message_is_not_reported_as_a_skew() {
        let timeline = Timeline::new();
        let mut node = following(timeline);

        let local = timeline.read(60, 0);
        assert_eq!(node.follow(timeline.read(60, -59), local), None);
        assert_eq!(node.lasting_skew_ms(local), 0);

        let local = timeline.read(64, 0);
        assert_eq!(node.follow(local, local), None);
    }
}
