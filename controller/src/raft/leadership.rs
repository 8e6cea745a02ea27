//! The leader's side of the quorum: heartbeats, CheckQuorum, and the lease.
//!
//! A node that is *leading* may propose, because a successful commit proves its leadership. A
//! response based only on its image needs more, since another leader may exist: either the lease
//! ([`Quorum::lease_term`]), or a quorum's acknowledgement of a heartbeat sent after the request
//! arrived ([`Quorum::confirm_leadership`], Raft's ReadIndex).

use std::{sync::atomic::Ordering, time::Duration};

use openraft::ServerState;
use openraft_rt::{Instant as _, WatchReceiver};
use protocol::bug;
use tokio::time::{Instant, sleep, timeout};

use super::{
    Quorum, RuntimeInstant,
    membership::{is_sole_voter, may_lead, voter_count},
};
use crate::Error;

/// How many election timeouts a proposal waits on a leader without a quorum. The other voters have
/// elected a new leader by then.
const PROPOSAL_WAIT_TIMEOUTS: u32 = 3;
/// How many election timeouts a resigning leader stays silent: enough for the followers' no-vote
/// period, the longest election delay, and the votes.
const RESIGN_TIMEOUTS: u32 = 5;

/// The state of this node as the elected leader, whether or not it still has a quorum.
#[derive(Clone, Copy, Debug)]
struct Elected {
    term: u64,
    /// The send time of the last request that a quorum acknowledged.
    acknowledged: Option<RuntimeInstant>,
    /// `None` while the leader has a quorum.
    without_quorum_for: Option<Duration>,
    /// Whether the leader is resigning in favour of another voter.
    is_resigning: bool,
}

impl Quorum {
    fn elected(&self) -> Option<Elected> {
        let (term, voters, acknowledged, is_removed) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            // The vote alone is not enough: a leader that has just restarted still has its own
            // committed vote.
            if metrics.state != ServerState::Leader || !metrics.vote.committed {
                return None;
            }
            let voters = voter_count(&metrics);
            // A leader that is removing itself may have one voter left, which can replace it.
            let is_alone =
                is_sole_voter(&metrics) || voters == 1 && bug!(LeaseAssumesSoleVoterIsLeader);
            let acknowledged = match is_alone || bug!(ActiveWithoutQuorumCheck) {
                true => Some(RuntimeInstant::now()),
                false => metrics.last_quorum_acked.map(|at| *at),
            };
            // openraft lets an observer lead. Here it stays silent, so that the voters elect another.
            let is_removed = !may_lead(&metrics) && !bug!(RemovedLeaderStaysActive);
            (metrics.vote.leader_id().term, voters, acknowledged, is_removed)
        };
        let (step, now) = (self.step_latency(), Instant::now());
        let (latencies, mut timer) = (self.latencies.lock(), self.timer.lock());
        let ago = acknowledged.map(|at| at.elapsed());
        let without_quorum_for = timer.without_quorum_for(term, ago, step, now);
        let is_hung =
            timer.is_hung(latencies.pending_write(now), latencies.quorum_latency(voters, now));
        let is_resigning = is_removed
            || is_hung && voters >= 3
            || self.is_resigning.load(Ordering::Acquire)
            || self.is_stopping.load(Ordering::Acquire);
        Some(Elected { term, acknowledged, without_quorum_for, is_resigning })
    }

    fn elected_with_quorum(&self) -> Option<Elected> {
        self.elected()
            .filter(|elected| elected.without_quorum_for.is_none() && !elected.is_resigning)
    }

    /// The term in which this node is the leader with a quorum. It grants no votes during that
    /// time.
    pub(super) fn term_with_quorum(&self) -> Option<u64> {
        self.elected_with_quorum().map(|elected| elected.term)
    }

    /// The leader's state if it has a quorum and has applied an entry of its own term, so that its
    /// image has everything committed earlier.
    fn caught_up_leader(&self) -> Option<Elected> {
        let applied_term = self.published.current().last?.term;
        self.elected_with_quorum()
            .filter(|own| own.term == applied_term && self.fault_handler.reason().is_none())
    }

    /// The term in which this node is leading, or would be if its metadata were migrated.
    pub(crate) fn elected_term(&self) -> Option<u64> {
        self.caught_up_leader().map(|leader| leader.term)
    }

    fn leadership(&self) -> Option<Elected> {
        self.caught_up_leader().filter(|leader| self.may_decide_in(leader.term))
    }

    /// The term in which this node is leading, and so may propose and track broker sessions.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        self.leadership().map(|leadership| leadership.term)
    }

    /// The term in which this node is leading, if it also holds the lease, so that no other leader
    /// can exist.
    pub(crate) fn lease_term(&self) -> Option<u64> {
        let _not_voting = self.ballot_lock.try_read().ok()?;
        let woke_at = self.suspensions.woke_at();
        let Elected { term, acknowledged, .. } = self.leadership()?;

        // The monotonic clock does not count a suspension, during which another leader may have been elected.
        let age = acknowledged?.elapsed();
        if age >= self.config.election_timeout || woke_at.is_some_and(|at| at.elapsed() < age) {
            return None;
        }
        self.observer.active(self.config.key.node_id, term);
        Some(term)
    }

    /// Proves that no other leader existed at the time of the call, and returns the term. Returns
    /// immediately under the lease. Otherwise waits for a heartbeat to be acknowledged, as long as
    /// this node is leading.
    pub(crate) async fn confirm_leadership(&self) -> Option<u64> {
        let (term, called) = (self.leading_term()?, RuntimeInstant::now());
        let mut metrics = self.raft.metrics();
        loop {
            drop(metrics.borrow_and_update());
            let leadership = self.leadership().filter(|leadership| leadership.term == term)?;
            if self.lease_term().is_some() || leadership.acknowledged > Some(called) {
                return Some(term);
            }
            if let Ok(Err(_)) = timeout(self.config.heartbeat_interval, metrics.changed()).await {
                return None;
            }
        }
    }

    /// Sends heartbeats whenever this node is the leader, until the quorum stops.
    pub(crate) async fn run_heartbeats(&self) {
        let _panic_guard = self.panic_guard("the Raft heartbeat task");
        while self.wait_for_election().await.is_ok() {
            let step = self.step_latency();
            let elected = self.elected();
            let is_due =
                elected.is_some_and(|Elected { without_quorum_for, is_resigning, .. }| {
                    let probes = |time| self.timer.lock().probes(time, step);
                    !is_resigning && without_quorum_for.is_none_or(probes)
                });
            if is_due && self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
            // Report the lease to the observer even if no request needs it.
            self.lease_term();
            let acknowledged_ago = elected.and_then(|it| it.acknowledged).map(|at| at.elapsed());
            let interval = self.config.heartbeat_interval;
            let pause = self.timer.lock().heartbeat_pause(interval, acknowledged_ago, step);
            sleep(pause).await;
        }
    }

    /// Waits until openraft has this node as the leader, with or without a quorum. No heartbeat wakes
    /// the caller before then.
    async fn wait_for_election(&self) -> Result<(), Error> {
        let mut role = self.raft.server_metrics();
        while role.borrow_and_update().state != ServerState::Leader {
            role.changed().await.map_err(|_| self.stop_reason())?;
        }
        Ok(())
    }

    /// The recent latency of one local sync or one quorum round trip.
    pub(crate) fn step_latency(&self) -> Duration {
        self.latencies.lock().step_latency(self.voter_count(), Instant::now())
    }

    pub(super) fn voter_count(&self) -> usize {
        voter_count(&self.raft.metrics().borrow_watched())
    }

    /// Whether the other voters can elect a leader without this node.
    pub(crate) fn may_be_replaced(&self) -> bool {
        self.voter_count() >= 3
    }

    /// Suspends heartbeats long enough for the other voters to elect a new leader. Resumes leading
    /// if they do not.
    pub(crate) async fn resign(&self) {
        self.is_resigning.store(true, Ordering::Release);
        sleep(RESIGN_TIMEOUTS * (self.config.election_timeout + self.step_latency())).await;
        self.is_resigning.store(false, Ordering::Release);
    }

    /// Waits until this node is leading.
    pub(crate) async fn wait_for_leadership(&self) -> Result<(), Error> {
        self.wait_for_term(Self::leading_term).await
    }

    /// Waits until this node is elected, and `term` has a value.
    pub(super) async fn wait_for_term(&self, term: fn(&Self) -> Option<u64>) -> Result<(), Error> {
        let mut metrics = self.raft.metrics();
        while term(self).is_none() {
            self.wait_for_election().await?;
            if metrics.changed().await.is_err() {
                return Err(self.stop_reason());
            }
        }
        Ok(())
    }

    /// Waits until this node is no longer leading.
    pub(crate) async fn wait_for_leadership_loss(&self) {
        // Losing the quorum raises no event, so poll. Another term takes longer than this to win.
        while self.leading_term().is_some() {
            sleep(self.config.election_timeout).await;
        }
    }

    /// Waits until another node is, or probably is, the leader. A brief loss of the quorum, as when
    /// followers slow down, does not count.
    pub(crate) async fn wait_for_replacement(&self) {
        let interval = self.config.heartbeat_interval;
        let mut waited = Duration::ZERO;
        while self.elected().is_some()
            && waited < PROPOSAL_WAIT_TIMEOUTS * self.config.election_timeout
        {
            sleep(interval).await;
            waited = if self.leading_term().is_some() { Duration::ZERO } else { waited + interval };
        }
    }
}
