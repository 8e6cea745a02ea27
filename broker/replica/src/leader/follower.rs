//! The leader's view of one follower, within one leader epoch.

use std::time::Duration;

use protocol::{BrokerEpoch, Offset, bug};

/// A follower's replication progress, like Kafka's `ReplicaState`. The caller supplies all times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) struct Follower {
    /// The broker epoch of the last fetch; -1 before the first fetch in this leader epoch.
    pub(super) broker_epoch: BrokerEpoch,
    /// The last fetch offset. `None` before the first fetch in this leader epoch.
    pub(super) log_end_offset: Option<Offset>,
    /// `None` until the follower reports it.
    pub(super) log_start_offset: Option<Offset>,
    last_fetch: Option<LastFetch>,
    /// The latest time after which the follower certainly sent a fetch.
    confirmed_at: Option<Duration>,
    /// The last time at which the follower had reached the leader's log end offset.
    caught_up_at: Option<Duration>,
    /// Whether the follower has fetched since the controller last removed it from the ISR or
    /// rejected it. Rejoining takes a new fetch, even if the high watermark hasn't moved since.
    pub(super) may_rejoin: bool,
    /// Whether the follower is keeping up. The high watermark then waits for it even outside the
    /// ISR, so that it can join.
    pub(super) is_isr_candidate: bool,
    /// The offset at which the follower has reported that it cannot append. Only progress clears
    /// this, so a follower whose disk stays full does not rejoin the ISR, even while the high
    /// watermark stands still at that offset.
    stalled_at: Option<Offset>,
}

/// The follower's most recent fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastFetch {
    at: Duration,
    /// The leader's log end offset at that time.
    leader_end_offset: Offset,
}

impl Follower {
    /// A follower that was in the ISR at the election. It counts as caught up at `now`, so it has
    /// `replica.lag.time.max.ms` to fetch.
    pub(super) fn in_sync(now: Duration) -> Self {
        Self { caught_up_at: Some(now), ..Self::default() }
    }

    /// Records a fetch. Under steady load no fetch reaches the leader's current log end offset, so
    /// a follower that reaches the end offset of its previous fetch counts as caught up as of that
    /// fetch.
    pub(super) fn update_fetch_state(
        &mut self,
        broker_epoch: BrokerEpoch,
        offset: Offset,
        leader_end_offset: Offset,
        now: Duration,
    ) {
        let caught_up_at = if offset >= leader_end_offset {
            Some(now)
        } else {
            // A fetch from before a restart may be arbitrarily far behind the log end.
            let is_same_broker_epoch = broker_epoch == self.broker_epoch;
            self.last_fetch
                .filter(|last| is_same_broker_epoch && offset >= last.leader_end_offset)
                .map(|last| last.at)
        };

        // A stall ends once the follower fetches from another offset, or has nothing left to fetch.
        if self.stalled_at != Some(offset) || offset >= leader_end_offset {
            self.stalled_at = None;
        }

        self.is_isr_candidate = caught_up_at.is_some() && !self.is_stalled();
        self.may_rejoin = true;
        self.caught_up_at = self.caught_up_at.max(caught_up_at);

        if bug!(QueuedFetchesConfirmLeadership) {
            self.confirmed_at = self.last_fetch.map(|last| last.at);
        }
        self.last_fetch = Some(LastFetch { at: now, leader_end_offset });
        self.broker_epoch = broker_epoch;
        self.log_end_offset = Some(offset);
    }

    /// Records a fetch at an unchanged offset, which may be reported late and more than once. It
    /// counts only at the log end, where it is the same as [`Self::update_fetch_state`] for an ISR
    /// member.
    pub(super) fn update_idle_fetch_state(
        &mut self,
        broker_epoch: BrokerEpoch,
        leader_end_offset: Offset,
        at: Duration,
    ) {
        let is_at_log_end = self.log_end_offset == Some(leader_end_offset);
        let is_newer = self.last_fetch.is_some_and(|last| last.at < at);
        if self.broker_epoch == broker_epoch && is_at_log_end && is_newer {
            self.caught_up_at = Some(at);
            self.last_fetch = Some(LastFetch { at, leader_end_offset });
        }
    }

    /// The controller removed the follower from the ISR or rejected it. Until its next fetch, it
    /// neither holds back the high watermark nor appears in a proposal.
    pub(super) fn on_excluded_from_isr(&mut self) {
        self.may_rejoin = false;
        self.is_isr_candidate = false;
    }

    /// Records that the follower cannot append at this offset.
    pub(super) fn mark_stalled(&mut self, offset: Offset) {
        self.stalled_at = Some(offset);
        self.is_isr_candidate = false;
    }

    /// The time of the last fetch, or of the election for an ISR member without one.
    pub(super) fn last_seen_at(&self) -> Option<Duration> {
        self.last_fetch.map(|last| last.at).or(self.caught_up_at)
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.stalled_at.is_some()
    }

    /// Records that the follower sent a fetch after `at`.
    pub(super) fn confirm(&mut self, at: Duration) {
        self.confirmed_at = self.confirmed_at.max(Some(at));
    }

    /// The latest time at which the follower certainly followed this leader. The arrival of a fetch
    /// doesn't count: any number of them may have been queued while this process was paused.
    pub(super) fn confirmed_at(&self) -> Option<Duration> {
        self.confirmed_at
    }

    /// Whether the follower is at the leader's log end offset, or was within
    /// `replica.lag.time.max.ms` and is not stalled.
    pub(super) fn is_caught_up(
        &self,
        leader_end_offset: Offset,
        now: Duration,
        lag_time_max: Duration,
    ) -> bool {
        let is_recent = |at: Duration| now.saturating_sub(at) <= lag_time_max;
        self.log_end_offset == Some(leader_end_offset)
            || (!self.is_stalled() && self.caught_up_at.is_some_and(is_recent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG: Duration = Duration::from_millis(100);

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn fetch(follower: &mut Follower, offset: i64, leader_end: i64, ms: u64) {
        follower.update_fetch_state(BrokerEpoch(1), Offset(offset), Offset(leader_end), at(ms));
    }

    #[test]
    fn reaching_the_previous_end_offset_counts_as_caught_up_at_that_fetch() {
        let mut follower = Follower::default();
        fetch(&mut follower, 0, 10, 1000);
        assert!(!follower.is_caught_up(Offset(20), at(1000), LAG));
        fetch(&mut follower, 10, 20, 1080);
        assert!(follower.is_isr_candidate);
        assert!(follower.is_caught_up(Offset(30), at(1100), LAG));
        assert!(!follower.is_caught_up(Offset(30), at(1101), LAG), "last caught up at 1000 ms");
    }

    #[test]
    fn fetch_from_before_a_restart_makes_no_isr_candidate() {
        let mut follower = Follower::default();
        fetch(&mut follower, 10, 10, 0);
        follower.update_fetch_state(BrokerEpoch(2), Offset(10), Offset(9000), at(50));
        assert!(!follower.is_isr_candidate);
    }

    #[test]
    fn last_idle_fetch_has_the_effect_of_all_reads() {
        let mut read = Follower::default();
        fetch(&mut read, 5, 5, 0);
        let mut idle = read;
        [100, 200, 300].into_iter().for_each(|ms| fetch(&mut read, 5, 5, ms));
        for ms in [300, 200, 300] {
            idle.update_idle_fetch_state(BrokerEpoch(1), Offset(5), at(ms));
        }
        assert_eq!(idle, read);
    }

    #[test]
    fn idle_fetch_counts_only_at_the_log_end_and_in_the_same_broker_epoch() {
        let mut follower = Follower::default();
        fetch(&mut follower, 5, 5, 0);
        follower.on_excluded_from_isr();
        let before = follower;
        follower.update_idle_fetch_state(BrokerEpoch(1), Offset(6), at(100));
        follower.update_idle_fetch_state(BrokerEpoch(0), Offset(5), at(100));
        assert_eq!(follower, before);
        follower.update_idle_fetch_state(BrokerEpoch(1), Offset(5), at(100));
        assert!(!follower.may_rejoin && !follower.is_isr_candidate);
    }

    #[test]
    fn follower_at_the_log_end_never_lags() {
        let mut follower = Follower::default();
        fetch(&mut follower, 5, 5, 0);
        assert!(follower.is_caught_up(Offset(5), at(9000), LAG));
        assert!(!follower.is_caught_up(Offset(6), at(9000), LAG));
    }

    #[test]
    fn follower_that_never_reaches_the_previous_end_offset_lags() {
        let mut follower = Follower::in_sync(at(0));
        for round in 0_u32..10 {
            let leader_end = i64::from(round + 1) * 100;
            fetch(&mut follower, leader_end - 150, leader_end, u64::from(round) * 50);
        }
        assert!(!follower.is_isr_candidate);
        assert!(!follower.is_caught_up(Offset(1100), at(500), LAG));
    }
}
