//! The election timer: when a voter may vote, when it campaigns, and when a leader steps down.
//! Sans-IO.
//!
//! Safety depends only on the configured election timeout. A leader's lease lasts one timeout from
//! when it sent a request, and a follower that acknowledged the request does not vote for two
//! timeouts. Measured latency only lengthens the other timeouts, so a slow disk, link or DNS server
//! delays an election but never prevents it.

use std::time::Duration;

use tokio::time::Instant;

/// For how many election timeouts a follower does not vote after acknowledging a leader. The second
/// is a margin for clock drift, and for a leader configured with up to twice the timeout.
const NO_VOTE_TIMEOUTS: u32 = 2;
/// The steps from a vote to the winner's first request: the responses, the winner's sync, and the
/// request.
const STEPS_AFTER_VOTE: u32 = 3;
/// How many steps old a leader's latest acknowledgement may be: a follower syncs the vote and then
/// the first entry, while the next heartbeat waits.
const STEPS_UNACKNOWLEDGED: u32 = 4;
/// For how many election timeouts a leader without a quorum suspends its heartbeats before it sends
/// them again. Followers that it can still reach need the pause to elect a new leader
/// (KAFKA-15489).
const SILENCE_TIMEOUTS: u32 = 4;
/// By how many election timeouts a leader's local write may lag behind the quorum before the leader
/// resigns.
const HUNG_WRITE_TIMEOUTS: u32 = 12;
/// A quorum counts as fast if a step takes at most this fraction of the election timeout.
const FAST_STEPS_PER_TIMEOUT: u32 = 16;

/// The election state of one voter. `step` is the latency of one sync or round trip.
#[derive(Debug)]
pub(super) struct ElectionTimer {
    timeout: Duration,
    /// When the process started. It gives a leader one timeout to reach it, whatever the latency: a
    /// request that has waited out a partition would otherwise stretch that wait long after it ended.
    started_at: Instant,
    /// This node does not vote before this time, because a leader's lease may depend on it.
    no_vote_until: Instant,
    /// The time of the last vote, for this node or another. Cleared when a leader is acknowledged.
    voted_at: Option<Instant>,
    /// When this node last acknowledged a leader.
    pub(super) leader_contact: Option<Instant>,
    /// The last term in which this node was the leader, and when it first noticed.
    elected: Option<(u64, Instant)>,
    /// The last term whose leader has given up its lease.
    resigned_term: Option<u64>,
}

impl ElectionTimer {
    /// `may_have_granted_lease` is whether the previous process may have acknowledged a leader
    /// whose lease is still running.
    pub(super) fn new(timeout: Duration, may_have_granted_lease: bool, now: Instant) -> Self {
        let no_vote_until = if may_have_granted_lease { now + timeout } else { now };
        Self {
            timeout,
            started_at: now,
            no_vote_until,
            voted_at: None,
            leader_contact: None,
            elected: None,
            resigned_term: None,
        }
    }

    pub(super) fn acknowledged_leader(&mut self, term: u64, now: Instant) {
        if self.resigned_term == Some(term) {
            return; // The request was overtaken by the resignation.
        }
        self.no_vote_until = now + NO_VOTE_TIMEOUTS * self.timeout;
        self.voted_at = None;
        self.leader_contact = Some(now);
    }

    /// The leader of `term` has given up its lease for good, so this node may vote at once. It campaigns
    /// only after a timeout, which leaves the election to the successor.
    pub(super) fn leader_resigned(&mut self, term: u64, now: Instant) {
        (self.resigned_term, self.no_vote_until, self.voted_at) = (Some(term), now, Some(now));
    }

    pub(super) fn voted(&mut self, now: Instant) {
        self.voted_at = Some(now);
    }

    pub(super) fn may_vote(&self, now: Instant) -> bool {
        now >= self.no_vote_until
    }

    /// Pre-votes are refused for a while after a vote, so that its election has time to finish.
    pub(super) fn may_pre_vote(&self, step: Duration, now: Instant) -> bool {
        self.may_vote(now) && self.voted_at.is_none_or(|at| now >= at + STEPS_AFTER_VOTE * step)
    }

    /// When this node starts a pre-vote. `jitter`, from 0 to 1, keeps voters from starting
    /// together.
    pub(super) fn campaign_at(&self, step: Duration, jitter: f64) -> Instant {
        let heard_by = self.no_vote_until.max(self.started_at + self.timeout);
        let leader_is_silent = heard_by + self.timeout.mul_f64(jitter);
        let election_time = self.timeout + STEPS_AFTER_VOTE * step;
        let election_failed = self.voted_at.map(|at| at + election_time.mul_f64(1.0 + jitter));
        election_failed.map_or(leader_is_silent, |at| at.max(leader_is_silent))
    }

    /// How long a leader has been without a quorum (CheckQuorum). `None` while it has one, or was
    /// just elected.
    pub(super) fn without_quorum_for(
        &mut self,
        term: u64,
        acknowledged_ago: Option<Duration>,
        step: Duration,
        now: Instant,
    ) -> Option<Duration> {
        let elected = self.elected.filter(|(led, _)| *led == term).unwrap_or((term, now));
        self.elected = Some(elected);
        let silence = acknowledged_ago.unwrap_or(Duration::MAX).min(now - elected.1);
        silence.checked_sub(NO_VOTE_TIMEOUTS * self.timeout + STEPS_UNACKNOWLEDGED * step)
    }

    /// Whether a leader that has been without a quorum for this long is in a phase of sending
    /// heartbeats.
    pub(super) fn probes(&self, without_quorum_for: Duration, step: Duration) -> bool {
        let phase = SILENCE_TIMEOUTS * (self.timeout + step);
        (without_quorum_for.as_nanos() / phase.as_nanos().max(1)) % 2 == 1
    }

    /// The pause after a heartbeat. While a fast quorum acknowledges each one, every second heartbeat
    /// is left out: two in each timeout keep the lease. No election starts later for it, because a
    /// follower's timer runs from the last heartbeat.
    pub(super) fn heartbeat_pause(
        &self,
        interval: Duration,
        acknowledged_ago: Option<Duration>,
        step: Duration,
    ) -> Duration {
        let doubled = 2 * interval;
        let is_steady = step <= self.timeout / FAST_STEPS_PER_TIMEOUT
            && acknowledged_ago.is_some_and(|ago| ago < doubled + interval);
        if is_steady && doubled <= self.timeout / 2 { doubled } else { interval }
    }

    /// Whether a leader's own store is so much slower than a quorum that another voter should lead.
    pub(super) fn is_hung(&self, pending_write: Duration, quorum_latency: Duration) -> bool {
        pending_write > HUNG_WRITE_TIMEOUTS * self.timeout + 2 * quorum_latency
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(400);
    const FAST: Duration = Duration::ZERO;
    const SLOW: Duration = Duration::from_secs(2);

    #[test]
    fn follower_waits_out_the_lease_and_campaigns_regardless_of_latency() {
        let now = Instant::now();
        let mut timer = ElectionTimer::new(TIMEOUT, false, now);
        timer.acknowledged_leader(1, now);
        assert!(!timer.may_vote(now + TIMEOUT) && timer.may_pre_vote(SLOW, now + 2 * TIMEOUT));
        for step in [FAST, SLOW] {
            assert_eq!(timer.campaign_at(step, 0.0), now + 2 * TIMEOUT);
            assert_eq!(timer.campaign_at(step, 1.0), now + 3 * TIMEOUT);
        }
    }

    #[test]
    fn restarted_voter_waits_for_a_lease_it_may_have_granted() {
        let now = Instant::now();
        let timer = ElectionTimer::new(TIMEOUT, true, now);
        assert!(!timer.may_vote(now + TIMEOUT / 2) && timer.may_vote(now + TIMEOUT));
    }

    #[test]
    fn latency_does_not_delay_the_first_election_after_a_start() {
        let now = Instant::now();
        for may_have_granted_lease in [false, true] {
            let timer = ElectionTimer::new(TIMEOUT, may_have_granted_lease, now);
            for step in [FAST, SLOW] {
                assert!(timer.may_pre_vote(step, now + TIMEOUT));
                assert_eq!(timer.campaign_at(step, 0.0), now + TIMEOUT);
                assert_eq!(timer.campaign_at(step, 1.0), now + 2 * TIMEOUT);
            }
        }
    }

    #[test]
    fn heartbeats_are_halved_only_while_a_fast_quorum_acknowledges_them() {
        let (timer, interval) = (ElectionTimer::new(TIMEOUT, false, Instant::now()), TIMEOUT / 4);
        assert_eq!(timer.heartbeat_pause(interval, Some(TIMEOUT / 2), FAST), TIMEOUT / 2);
        for (ago, step) in [(None, FAST), (Some(TIMEOUT), FAST), (Some(interval), TIMEOUT / 8)] {
            assert_eq!(timer.heartbeat_pause(interval, ago, step), interval);
        }
        let long = TIMEOUT / 3;
        assert_eq!(timer.heartbeat_pause(long, Some(long), FAST), long, "the lease has no margin");
    }

    #[test]
    fn slow_election_is_not_interrupted() {
        let now = Instant::now();
        let mut timer = ElectionTimer::new(TIMEOUT, false, now);
        timer.voted(now);
        assert!(timer.may_pre_vote(FAST, now) && !timer.may_pre_vote(SLOW, now + 2 * SLOW));
        assert!(timer.campaign_at(SLOW, 0.0) > now + 3 * SLOW);
    }

    #[test]
    fn leader_without_a_quorum_pauses_heartbeats_then_probes() {
        let now = Instant::now();
        let mut timer = ElectionTimer::new(TIMEOUT, false, now);
        assert_eq!(timer.without_quorum_for(7, None, FAST, now), None);
        let later = now + 3 * TIMEOUT;
        assert_eq!(timer.without_quorum_for(7, Some(TIMEOUT), FAST, later), None);
        assert_eq!(timer.without_quorum_for(7, None, SLOW, later), None);
        assert_eq!(timer.without_quorum_for(7, None, FAST, later), Some(TIMEOUT));
        assert!(!timer.probes(TIMEOUT, FAST) && timer.probes(5 * TIMEOUT, FAST));
    }
}
