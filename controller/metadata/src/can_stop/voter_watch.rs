//! Confirms from successive DescribeQuorum responses that voters are live and caught up.
//!
//! One response cannot show that: a voter that died a moment ago still has a recent last contact. A
//! voter is therefore confirmed only by a contact after the first response, and by having the
//! entries that were committed then. All times are by the leader's clock.

use std::{collections::BTreeMap, time::Duration};

use protocol::{BrokerId, LeaderEpoch, Offset, Timestamp, api::describe_quorum::QuorumReplica};

/// The voters, and which of them are confirmed.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct VoterWatch {
    baseline: Option<Baseline>,
    confirmed: BTreeMap<BrokerId, bool>,
}

/// The first response of the current leader.
#[derive(Clone, Copy, Debug)]
struct Baseline {
    epoch: LeaderEpoch,
    at: Timestamp,
    committed: Offset,
}

impl VoterWatch {
    /// How long to wait for a voter's next contact. Ottla's voters have one every 100 ms, and
    /// Kafka's at least every 500 ms.
    pub const WAIT_MAX: Duration = Duration::from_millis(1500);

    /// The pause between two requests.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

    /// Takes in a response. One from a new leader starts over.
    pub fn observe(
        &mut self,
        leader: BrokerId,
        epoch: LeaderEpoch,
        high_watermark: Offset,
        voters: &[QuorumReplica],
    ) {
        let baseline = self.baseline.filter(|baseline| baseline.epoch == epoch);
        let baseline = baseline.unwrap_or_else(|| {
            // The leader is always caught up, so that timestamp is its clock.
            let own = voters.iter().find(|voter| voter.replica_id == leader);
            let at = own.map_or(Timestamp(i64::MAX), |own| own.last_caught_up_timestamp);
            Baseline { epoch, at, committed: high_watermark }
        });
        let is_confirmed = |voter: &QuorumReplica| {
            voter.replica_id == leader
                || voter.last_fetch_timestamp.0 >= baseline.at.0
                    && voter.log_end_offset.0 >= baseline.committed.0.max(0)
        };
        self.confirmed =
            voters.iter().map(|voter| (voter.replica_id, is_confirmed(voter))).collect();
        self.baseline = Some(baseline);
    }

    /// Whether further responses cannot change the verdict on `node`.
    #[must_use]
    pub fn is_settled(&self, node: BrokerId) -> bool {
        !self.is_voter(node) || self.voters().all(|id| id == node || self.is_confirmed(id))
    }

    /// Whether a node is a voter.
    #[must_use]
    pub fn is_voter(&self, id: BrokerId) -> bool {
        self.confirmed.contains_key(&id)
    }

    /// Each voter, and whether it is confirmed.
    #[must_use]
    pub fn into_voters(self) -> BTreeMap<BrokerId, bool> {
        self.confirmed
    }

    pub(super) fn is_confirmed(&self, id: BrokerId) -> bool {
        self.confirmed.get(&id) == Some(&true)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = BrokerId> {
        self.confirmed.keys().copied()
    }
}
