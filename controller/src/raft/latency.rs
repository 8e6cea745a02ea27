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

/// The latency samples that this node has measured.
#[derive(Debug, Default)]
pub(crate) struct Latencies {
    store: Option<Peak>,
    write_started: Option<Instant>,
    peers: BTreeMap<VoterKey, Peak>,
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
        self.peers.insert(peer, Peak::updated(self.peers.get(&peer).copied(), sent, now));
    }

    /// How long the store's current write has been running.
    pub(super) fn pending_write(&self, now: Instant) -> Duration {
        self.write_started.map_or(Duration::ZERO, |started_at| now - started_at)
    }

    /// The latency of the slowest voter in the fastest quorum. A slow minority has no effect.
    pub(super) fn quorum_latency(&self, voters: usize, now: Instant) -> Duration {
        let mut known: Vec<_> = self.peers.values().filter_map(|peak| peak.at(now)).collect();
        known.sort_unstable();
        known.into_iter().take(voters / 2).next_back().unwrap_or_default()
    }

    /// The latency of one step of an election or a commit: the longer of a local sync and a quorum
    /// round trip.
    pub(super) fn step_latency(&self, voters: usize, now: Instant) -> Duration {
        let synced = self.store.and_then(|peak| peak.at(now)).unwrap_or_default();
        synced.max(self.pending_write(now)).max(self.quorum_latency(voters, now)).min(LATENCY_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
