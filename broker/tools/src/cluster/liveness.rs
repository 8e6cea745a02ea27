//! The liveness of quorum members, derived from DescribeQuorum.
//!
//! All times are by the leader's clock, so this machine's clock does not matter.

use std::{fmt, time::Duration};

use client::admin::Quorum;
use protocol::api::describe_quorum::QuorumReplica;
use serde::{Serialize, Serializer};

/// A voter responds to its leader several times a second.
const VOTER_SILENCE_MAX: Duration = Duration::from_secs(5);

/// An observer is seen with each broker heartbeat; this is the default of `broker.session.timeout.ms`.
const OBSERVER_SILENCE_MAX: Duration = Duration::from_secs(9);

/// The state of a voter or an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Up,
    /// A voter that responds, but lacks entries that the leader had a moment ago.
    Lagging,
    /// No recent contact with the leader.
    Unreachable,
    /// No contact with the leader since its election.
    NeverSeen,
    /// A broker that the controller has fenced.
    Fenced,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Lagging => "lagging",
            Self::Unreachable => "unreachable",
            Self::NeverSeen => "never-seen",
            Self::Fenced => "fenced",
        })
    }
}

impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A description of the quorum, with the state of each member.
#[derive(Debug)]
pub(super) struct Liveness {
    pub(super) quorum: Quorum,
    /// The leader's log end offset in the first description. A busy quorum always has entries in flight, so a voter
    /// lags only if a later description still shows it below this.
    expected_end: i64,
}

impl Liveness {
    pub(super) fn new(quorum: Quorum) -> Self {
        let expected_end = leader(&quorum).map_or(-1, |leader| leader.log_end_offset.0);
        Self { quorum, expected_end }
    }

    /// Replaces the description with a later one.
    pub(super) fn update(&mut self, later: Quorum) {
        self.quorum = later;
    }

    /// Whether a voter is behind, which a later description may show to be temporary.
    pub(super) fn has_voter_behind(&self) -> bool {
        let mut states = self.quorum.voters.iter().map(|voter| self.voter_state(voter));
        states.any(|state| matches!(state, State::Lagging | State::NeverSeen))
    }

    pub(super) fn voter_state(&self, voter: &QuorumReplica) -> State {
        if voter.replica_id == self.quorum.leader {
            return State::Up;
        }
        state(voter, self.now(), VOTER_SILENCE_MAX, self.expected_end)
    }

    /// An observer's offset is as old as its last heartbeat, so an observer never counts as
    /// lagging.
    pub(super) fn observer_state(&self, observer: &QuorumReplica) -> State {
        state(observer, self.now(), OBSERVER_SILENCE_MAX, -1)
    }

    /// The time since the leader's last contact with another member.
    pub(super) fn last_contact(&self, replica: &QuorumReplica) -> Option<Duration> {
        silence(replica, self.now()?).filter(|_| replica.replica_id != self.quorum.leader)
    }

    /// The leader is always caught up, so that timestamp is its clock. None before DescribeQuorum version 1.
    fn now(&self) -> Option<i64> {
        Some(leader(&self.quorum)?.last_caught_up_timestamp.0).filter(|now| *now >= 0)
    }
}

fn leader(quorum: &Quorum) -> Option<&QuorumReplica> {
    quorum.voters.iter().find(|voter| voter.replica_id == quorum.leader)
}

fn silence(replica: &QuorumReplica, now: i64) -> Option<Duration> {
    let at = Some(replica.last_fetch_timestamp.0).filter(|at| *at >= 0)?;
    Some(Duration::from_millis(u64::try_from(now.saturating_sub(at)).unwrap_or(0)))
}

fn state(
    replica: &QuorumReplica,
    now: Option<i64>,
    silence_max: Duration,
    expected_end: i64,
) -> State {
    match now.map(|now| silence(replica, now)) {
        Some(None) => State::NeverSeen,
        Some(Some(silence)) if silence > silence_max => State::Unreachable,
        _ if replica.log_end_offset.0 < expected_end => State::Lagging,
        _ => State::Up,
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Offset, Timestamp};

    use super::*;

    #[test]
    fn unreachable_takes_precedence_over_lagging() {
        for (end, fetched_at, now, expected) in [
            (7, 9_900, Some(10_000), State::Up),
            (7, 10_001, Some(10_000), State::Up),
            (6, 9_900, Some(10_000), State::Lagging),
            (7, 4_999, Some(10_000), State::Unreachable),
            (6, 4_999, Some(10_000), State::Unreachable),
            (0, -1, Some(10_000), State::NeverSeen),
            (7, -1, None, State::Up),
        ] {
            let voter = QuorumReplica {
                log_end_offset: Offset(end),
                last_fetch_timestamp: Timestamp(fetched_at),
                ..QuorumReplica::default()
            };
            assert_eq!(state(&voter, now, VOTER_SILENCE_MAX, 7), expected, "{voter:?}");
        }
    }
}
