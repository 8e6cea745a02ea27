//! The replica that a partition is read from (KIP-392). A state machine without I/O.
//!
//! The leader names a follower in the consumer's rack. The consumer reads from it for a limited
//! time, and returns to the leader at the first doubt: only the leader can report a truncation or
//! an offset that is out of range.

use std::time::Duration;

use protocol::{BrokerId, LeaderEpoch};
use tokio::time::Instant;

use crate::{backoff::Backoff, deadline::after};

/// How long a follower may return no records before the leader is asked again. A follower that is
/// cut off from the cluster cannot know that it has left the ISR. Kafka's default for
/// `replica.lag.time.max.ms`.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// How long the leader serves a partition after its follower has failed. It doubles with each
/// further failure, since the leader may keep naming a follower that this client cannot reach.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(256);

#[derive(Debug, Default)]
pub(super) struct ReadReplica {
    lease: Option<Lease>,
    /// Until when the consumer must not ask the leader for a follower.
    paused_until: Option<Instant>,
    /// The failures since a follower last responded without an error.
    failures: u32,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    follower: BrokerId,
    leader_epoch: LeaderEpoch,
    expires_at: Instant,
    idle_at: Instant,
}

impl ReadReplica {
    /// Records the preferred read replica of a response in `leader_epoch`.
    pub(super) fn on_redirected(
        &mut self,
        follower: BrokerId,
        leader_epoch: LeaderEpoch,
        now: Instant,
        lease_time: Duration,
    ) {
        // Without a minimum, a consumer that always refreshes its metadata would never read.
        let expires_at = after(now, lease_time.max(PAUSE_MIN));
        self.lease = Some(Lease { follower, leader_epoch, expires_at, idle_at: now + IDLE_MAX });
    }

    /// The follower to read from in the current leader epoch, or `None` for the leader.
    pub(super) fn follower(&mut self, leader_epoch: LeaderEpoch, now: Instant) -> Option<BrokerId> {
        self.lease = self.lease.filter(|lease| {
            lease.leader_epoch == leader_epoch && now < lease.expires_at.min(lease.idle_at)
        });
        self.current()
    }

    /// The follower of the last fetch or redirection.
    pub(super) fn current(&self) -> Option<BrokerId> {
        self.lease.map(|lease| lease.follower)
    }

    /// Records a follower's response without an error.
    pub(super) fn on_served(&mut self, has_records: bool, now: Instant) {
        self.failures = 0;
        if let Some(lease) = self.lease.as_mut().filter(|_| has_records) {
            lease.idle_at = now + IDLE_MAX;
        }
    }

    /// Returns to the leader if `broker` is the current follower.
    pub(super) fn on_failed(&mut self, broker: BrokerId, now: Instant) {
        if self.lease.take_if(|lease| lease.follower == broker).is_some() {
            let backoff = Backoff { first: PAUSE_MIN, max: PAUSE_MAX };
            self.paused_until = Some(now + backoff.next(&mut self.failures));
        }
    }

    /// Whether the leader must serve the partition itself for now.
    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: BrokerId = BrokerId(2);
    const EPOCH: LeaderEpoch = LeaderEpoch(3);
    const LEASE_TIME: Duration = Duration::from_secs(70);

    fn redirected(now: Instant) -> ReadReplica {
        let mut replica = ReadReplica::default();
        replica.on_redirected(FOLLOWER, EPOCH, now, LEASE_TIME);
        replica
    }

    #[test]
    fn lease_ends_with_its_time_its_leader_epoch_or_a_long_silence() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut busy = redirected(start);
        for seconds in [20, 40, 69] {
            assert_eq!(busy.follower(EPOCH, at(seconds)), Some(FOLLOWER));
            busy.on_served(true, at(seconds));
        }
        assert_eq!(busy.follower(EPOCH, at(70)), None);
        assert!(!busy.is_paused(at(70)));

        let mut idle = redirected(start);
        idle.on_served(false, at(20));
        assert_eq!(idle.follower(EPOCH, at(30)), None);
        assert_eq!(redirected(start).follower(LeaderEpoch(4), start), None);
    }

    #[test]
    fn repeated_failures_keep_the_consumer_on_the_leader_for_longer() {
        let now = Instant::now();
        let mut replica = redirected(now);
        replica.on_failed(BrokerId(9), now);
        assert_eq!(replica.follower(EPOCH, now), Some(FOLLOWER), "another broker has failed");
        let fail = |replica: &mut ReadReplica| {
            replica.on_redirected(FOLLOWER, EPOCH, now, LEASE_TIME);
            replica.on_failed(FOLLOWER, now);
            assert_eq!(replica.follower(EPOCH, now), None);
            (0..).find(|seconds| !replica.is_paused(now + Duration::from_secs(*seconds))).unwrap()
        };
        let pauses: Vec<u64> = (0..40).map(|_| fail(&mut replica)).collect();
        assert_eq!((&pauses[..3], pauses[39]), (&[1, 2, 4][..], 256));
        replica.on_served(false, now);
        assert_eq!(fail(&mut replica), 1);
    }
}
