//! Recent latencies of this node's store and of the other voters. They lengthen the quorum's timeouts.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::VoterKey;
use crate::histogram::{Histogram, HistogramSnapshot};

/// The longest latency that a timeout allows for.
const LATENCY_MAX: Duration = Duration::from_secs(10);
/// A sample expires after this multiple of its own value, so that one stall does not slow failover
/// for long.
const SAMPLE_LIFETIMES: u32 = 4;
const SAMPLE_LIFETIME_MIN: Duration = Duration::from_secs(4);

/// The highest recent sample.
#[derive(Clone, Copy, Debug)]
struct Peak {
    latency: Duration,
    expires: Instant,
}

impl Peak {
    fn updated(peak: Option<Self>, started_at: Instant, now: Instant) -> Self {
        let latency = (now - started_at).min(LATENCY_MAX);
        let expires = now + SAMPLE_LIFETIME_MIN.max(SAMPLE_LIFETIMES * latency);
        peak.filter(|peak| peak.at(now) > Some(latency)).unwrap_or(Self { latency, expires })
    }

    fn at(self, now: Instant) -> Option<Duration> {
        (now < self.expires).then_some(self.latency)
    }
}

/// The response times of one voter.
#[derive(Clone, Copy, Debug)]
struct ResponseTimes {
    peak: Peak,
    /// The last sample that did not overlap its predecessor, and when it ended.
    latest: Peak,
    latest_ended_at: Instant,
    /// The lower of `latest` and its predecessor. `None` if the predecessor had expired.
    sustained: Option<Duration>,
}

impl ResponseTimes {
    fn updated(times: Option<Self>, sent: Instant, now: Instant) -> Self {
        let peak = Peak::updated(times.map(|times| times.peak), sent, now);
        // One partition delays all requests that are in flight together, so they count once.
        if let Some(overlapped) = times.filter(|times| sent < times.latest_ended_at) {
            return Self { peak, ..overlapped };
        }

        let latest = Peak::updated(None, sent, now);
        let previous = times.and_then(|times| times.latest.at(now));
        let sustained = previous.map(|previous| previous.min(latest.latency));
        Self { peak, latest, latest_ended_at: now, sustained }
    }

    fn sustained_at(&self, now: Instant) -> Option<Duration> {
        self.latest.at(now).and(self.sustained)
    }
}

/// The latency samples that this node has measured.
#[derive(Debug, Default)]
pub(crate) struct Latencies {
    store: Option<Peak>,
    write_started: Option<Instant>,
    peers: BTreeMap<VoterKey, ResponseTimes>,
    commits: Histogram,
    syncs: Histogram,
}

/// The latencies of a controller since it started, for metrics.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RaftTimes {
    /// From the proposal of an entry on the leader until it is committed and applied there.
    pub commit: HistogramSnapshot,
    /// Synced writes of the Raft log and the vote.
    pub sync: HistogramSnapshot,
}

impl Latencies {
    pub(super) fn write_started(&mut self, now: Instant) {
        self.write_started = Some(now);
    }

    pub(super) fn write_ended(&mut self, now: Instant) {
        if let Some(started_at) = self.write_started.take() {
            self.store = Some(Peak::updated(self.store, started_at, now));
        }
    }

    pub(super) fn record_commit(&self, time: Duration) {
        self.commits.record(time);
    }

    pub(super) fn record_sync(&self, time: Duration) {
        self.syncs.record(time);
    }

    pub(super) fn times(&self) -> RaftTimes {
        RaftTimes { commit: self.commits.snapshot(), sync: self.syncs.snapshot() }
    }

    /// Records a voter's response time, which includes its sync and any connection setup.
    pub(super) fn responded(&mut self, peer: VoterKey, sent: Instant, now: Instant) {
        self.peers.insert(peer, ResponseTimes::updated(self.peers.get(&peer).copied(), sent, now));
    }

    /// How long the store's current write has been running.
    pub(super) fn pending_write(&self, now: Instant) -> Duration {
        self.write_started.map_or(Duration::ZERO, |started_at| now - started_at)
    }

    /// The latency of the slowest voter in the fastest quorum. A slow minority has no effect.
    pub(super) fn quorum_latency(&self, voters: usize, now: Instant) -> Duration {
        slowest_of_fastest_quorum(self.peers.values().filter_map(|peer| peer.peak.at(now)), voters)
    }

    /// The latency of one step of a leader's work: the longer of a local sync and a quorum
    /// round trip.
    pub(super) fn step_latency(&self, voters: usize, now: Instant) -> Duration {
        self.store_latency(now).max(self.quorum_latency(voters, now))
    }

    /// Like [`Self::step_latency`], but a round trip counts only if two in a row took that long. A
    /// single one may have waited out a partition, and a voter that waits for an election sends no
    /// request that would correct it. A voter with a slow disk protects its election itself, by
    /// refusing pre-votes.
    pub(super) fn election_step_latency(&self, voters: usize, now: Instant) -> Duration {
        let round_trips = self.peers.values().filter_map(|peer| peer.sustained_at(now));
        self.store_latency(now).max(slowest_of_fastest_quorum(round_trips, voters))
    }

    fn store_latency(&self, now: Instant) -> Duration {
        let synced = self.store.and_then(|peak| peak.at(now)).unwrap_or_default();
        synced.max(self.pending_write(now)).min(LATENCY_MAX)
    }
}

fn slowest_of_fastest_quorum(peers: impl Iterator<Item = Duration>, voters: usize) -> Duration {
    let mut known: Vec<_> = peers.collect();
    known.sort_unstable();
    known.into_iter().take(voters / 2).next_back().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::timer::ElectionTimer;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn write_latency_counts_while_pending_and_until_it_expires() {
        let (mut latencies, start) = (Latencies::default(), Instant::now());
        latencies.write_started(start);
        assert_eq!(latencies.step_latency(3, start + SECOND), SECOND);
        latencies.write_ended(start + 2 * SECOND);
        latencies.write_started(start + 3 * SECOND);
        latencies.write_ended(start + 3 * SECOND);
        assert_eq!(latencies.step_latency(3, start + 9 * SECOND), 2 * SECOND);
        assert_eq!(latencies.step_latency(3, start + 10 * SECOND), Duration::ZERO);
    }

    #[test]
    fn requests_that_waited_out_a_partition_delay_no_election() {
        let (mut latencies, start) = (Latencies::default(), Instant::now());
        let mut timer = ElectionTimer::new(SECOND, false, start);
        let healed_at = start + 12 * SECOND;
        for peer in [2_u64, 3].map(VoterKey::from) {
            latencies.responded(peer, start, start);
            // A vote and a pre-vote were both in flight.
            latencies.responded(peer, start, healed_at);
            latencies.responded(peer, start + SECOND, healed_at);
        }

        // The first election after the partition ends in a split vote.
        timer.voted(healed_at);
        let step = latencies.election_step_latency(3, healed_at);
        assert!(timer.may_pre_vote(step, healed_at));
        assert_eq!(timer.campaign_at(step, 0.0), healed_at + SECOND);

        let later = healed_at + SECOND;
        latencies.responded(VoterKey::from(2), later, later);
        assert_eq!(latencies.election_step_latency(3, later), Duration::ZERO);
    }

    #[test]
    fn slow_link_lengthens_elections_from_its_second_round_trip() {
        let (mut latencies, start) = (Latencies::default(), Instant::now());
        let at = |seconds: u32| start + seconds * SECOND;
        for (sent, expected) in [(0, Duration::ZERO), (1, Duration::ZERO), (2, 2 * SECOND)] {
            latencies.responded(VoterKey::from(2), at(sent), at(sent + 2));
            assert_eq!(latencies.election_step_latency(3, at(sent + 2)), expected);
        }

        assert_eq!(latencies.election_step_latency(3, at(11)), 2 * SECOND);
        assert_eq!(latencies.election_step_latency(3, at(12)), Duration::ZERO);
    }

    #[test]
    fn one_slow_sync_lengthens_elections() {
        let (mut latencies, start) = (Latencies::default(), Instant::now());
        latencies.write_started(start);
        latencies.write_ended(start + 2 * SECOND);
        assert_eq!(latencies.election_step_latency(3, start + 3 * SECOND), 2 * SECOND);
    }

    #[test]
    fn slow_minority_does_not_raise_quorum_latency() {
        let (mut latencies, start) = (Latencies::default(), Instant::now());
        let now = start + 3 * SECOND;
        latencies.responded(VoterKey::from(2), start, now);
        assert_eq!(latencies.quorum_latency(3, now), 3 * SECOND);
        latencies.responded(VoterKey::from(3), now - SECOND, now);
        assert_eq!(latencies.quorum_latency(3, now), SECOND);
        assert_eq!(latencies.quorum_latency(5, now), 3 * SECOND);
    }
}
