//! A leader that stops cleanly passes its leadership on, like Kafka's EndQuorumEpoch (KIP-595).
//!
//! It gives up its lease for good, and then releases the voters from their promise not to vote. The
//! successor campaigns without a pre-vote. If any step fails, the election timers take over.

use std::{sync::atomic::Ordering, time::Duration};

use futures_util::future::join_all;
use openraft::{ServerState, network::RaftNetworkFactory as _};
use openraft_rt::WatchReceiver as _;
use tokio::time::{Instant, timeout};

use super::{
    Quorum,
    type_config::{Vote, VoterKey},
};

/// The time limit of each step, in addition to the quorum's recent latency.
const STEP_TIME_MAX: Duration = Duration::from_millis(100);

impl Quorum {
    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Stops leading for good, and has another voter elected if this node is the leader.
    pub(crate) async fn hand_over(&self) {
        if !self.may_be_replaced() {
            return;
        }
        let was_leading = self.term_with_quorum().is_some();
        self.is_stopping.store(true, Ordering::Release);
        if !was_leading {
            return;
        }
        let limit = STEP_TIME_MAX + 2 * self.step_latency();
        let Ok(Some((vote, successor))) = timeout(limit, self.find_successor()).await else {
            return;
        };
        tracing::info!(successor = %successor.node_id, "handing over the quorum's leadership");
        let voters = self.voter_endpoints();
        // The other voters come first, so that they grant the successor's vote request.
        for is_successor in [false, true] {
            let group = voters
                .iter()
                .filter(|(key, _)| *key != self.config.key && (*key == successor) == is_successor);
            let requests = group.map(|(key, endpoint)| async move {
                self.network.clone().new_client(*key, endpoint).await.resign(&vote, successor).await
            });
            let _unreachable = timeout(limit, join_all(requests)).await;
        }
    }

    /// Waits until another voter has this leader's whole log. Returns the leader's vote and that voter.
    async fn find_successor(&self) -> Option<(Vote, VoterKey)> {
        let mut metrics = self.raft.metrics();
        loop {
            {
                let current = metrics.borrow_and_update();
                if current.state != ServerState::Leader {
                    return None;
                }
                let last = self.log.last_log_id();
                let is_complete = |key: &VoterKey| {
                    *key != self.config.key
                        && current.replication.as_ref().and_then(|all| all.get(key)) == Some(&last)
                };
                // A voter that is down may have the whole log too.
                let acknowledged_at = |key: &VoterKey| {
                    current.heartbeat.as_ref().and_then(|all| all.get(key)?.map(|at| *at))
                };
                let complete = current.membership_config.voter_ids().filter(is_complete);
                if let Some(successor) = complete.max_by_key(acknowledged_at) {
                    return Some((current.vote, successor));
                }
            }
            metrics.changed().await.ok()?;
        }
    }

    /// Handles the resignation of the leader with this vote.
    pub(super) async fn leader_resigned(&self, vote: Vote, successor: VoterKey) {
        let _exclusive = self.ballot_lock.write().await;
        if self.raft.metrics().borrow_watched().vote != vote {
            return;
        }
        self.timer.lock().leader_resigned(vote.leader_id().term, Instant::now());
        if successor == self.config.key && !self.is_catching_up() && !self.is_stopping() {
            let _stopped = self.raft.trigger().elect(false).await;
        }
    }
}
