//! The leader's side of the quorum: heartbeats, CheckQuorum, and the lease.
//!
//! A node that *leads* may propose: the commit proves that it did. A response that rests on its image alone needs more,
//! because another leader may exist: either the lease ([`Quorum::active`]), or a quorum's acknowledgement of a heartbeat
//! that was sent after the request came ([`Quorum::confirm`], Raft's ReadIndex).

use std::{sync::atomic::Ordering, time::Duration};

use openraft::ServerState;
use openraft_rt::{Instant as _, WatchReceiver};
use protocol::bug;
use tokio::time::{Instant, sleep, timeout};

use super::{Quorum, RuntimeInstant};
use crate::{Error, controller::locked};

/// For how many election timeouts a proposal waits for a leader without a quorum: the others have elected another by then.
const PROPOSAL_WAIT_TIMEOUTS: u32 = 3;
/// How long a leader that gives way lets the others elect: their promise, the longest wait for an election, and the votes.
const GIVEN_WAY_TIMEOUTS: u32 = 5;

/// This node as the elected leader, whether or not it still has a quorum.
#[derive(Clone, Copy, Debug)]
struct Elected {
    term: u64,
    /// When it sent the last request that a quorum acknowledged.
    acknowledged: Option<RuntimeInstant>,
    /// None: it has a quorum.
    without_quorum_for: Option<Duration>,
    /// It wants another voter to lead.
    resigns: bool,
}

impl Quorum {
    fn elected(&self) -> Option<Elected> {
        let (term, voters, acknowledged) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            // The vote alone doesn't tell: that of a leader that has just restarted is still its own.
            if metrics.state != ServerState::Leader || !metrics.vote.committed {
                return None;
            }
            let voters = metrics.membership_config.voter_ids().count();
            (metrics.vote.leader_id().term, voters, metrics.last_quorum_acked.map(|at| *at))
        };
        let acknowledged = match voters == 1 || bug!(ActiveWithoutQuorumCheck) {
            true => Some(RuntimeInstant::now()),
            false => acknowledged,
        };
        let (step, now) = (self.step_latency(), Instant::now());
        let (latencies, mut timer) = (locked(&self.latencies), locked(&self.timer));
        let ago = acknowledged.map(|at| at.elapsed());
        let without_quorum_for = timer.without_quorum_for(term, ago, step, now);
        let is_hung = timer.is_hung(latencies.pending_write(now), latencies.of_quorum(voters, now));
        let resigns = is_hung && voters >= 3 || self.gives_way.load(Ordering::Acquire);
        Some(Elected { term, acknowledged, without_quorum_for, resigns })
    }

    fn in_office(&self) -> Option<Elected> {
        self.elected().filter(|elected| elected.without_quorum_for.is_none() && !elected.resigns)
    }

    /// The term in which this node was elected, as long as it has a quorum. It votes for no other meanwhile.
    pub(super) fn term_in_office(&self) -> Option<u64> {
        self.in_office().map(|elected| elected.term)
    }

    /// In office, with its own first entry applied: its image holds everything that was committed before.
    fn leadership(&self) -> Option<Elected> {
        let applied_term = self.published.current().last?.term;
        self.in_office().filter(|own| own.term == applied_term && self.alarm.reason().is_none())
    }

    /// The term that this node leads. It may propose, and watches over brokers.
    pub(crate) fn leads(&self) -> Option<u64> {
        self.leadership().map(|leadership| leadership.term)
    }

    /// The term that this node leads, if it holds the lease: no other leader can exist.
    pub(crate) fn active(&self) -> Option<u64> {
        let _not_voting = self.ballot_lock.try_read().ok()?;
        let Elected { term, acknowledged, .. } = self.leadership()?;
        if acknowledged?.elapsed() >= self.config.election_timeout {
            return None;
        }
        self.witness.active(self.config.key.node_id, term);
        Some(term)
    }

    /// Proves that no other leader existed when this was called, and returns the term. Returns at once under the lease;
    /// otherwise it waits for a heartbeat, for as long as this node leads.
    pub(crate) async fn confirm(&self) -> Option<u64> {
        let (term, called) = (self.leads()?, RuntimeInstant::now());
        let mut metrics = self.raft.metrics();
        loop {
            drop(metrics.borrow_and_update());
            let leadership = self.leadership().filter(|leadership| leadership.term == term)?;
            if self.active().is_some() || leadership.acknowledged > Some(called) {
                return Some(term);
            }
            if let Ok(Err(_)) = timeout(self.config.heartbeat_interval, metrics.changed()).await {
                return None;
            }
        }
    }

    /// Sends heartbeats whenever this node is the leader, until the quorum stops.
    pub(crate) async fn run_heartbeats(&self) {
        let _needed = self.needs("the leader's heartbeats");
        loop {
            let step = self.step_latency();
            let is_due =
                self.elected().is_some_and(|Elected { without_quorum_for, resigns, .. }| {
                    let probes = |time| locked(&self.timer).probes(time, step);
                    !resigns && without_quorum_for.is_none_or(probes)
                });
            if is_due && self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
            // Reports the lease to the observer, also when no request needs it.
            self.active();
            sleep(self.config.heartbeat_interval).await;
        }
    }

    /// How long one sync here, or one round trip to a quorum, has lately taken.
    pub(super) fn step_latency(&self) -> Duration {
        locked(&self.latencies).of_step(self.voter_count(), Instant::now())
    }

    fn voter_count(&self) -> usize {
        self.raft.metrics().borrow_watched().membership_config.voter_ids().count()
    }

    /// Whether the others could elect a leader without this node.
    pub(crate) fn may_be_replaced(&self) -> bool {
        self.voter_count() >= 3
    }

    /// Stops heartbeats for so long that the others elect another leader. Goes on leading if they can't.
    pub(crate) async fn give_way(&self) {
        self.gives_way.store(true, Ordering::Release);
        sleep(GIVEN_WAY_TIMEOUTS * (self.config.election_timeout + self.step_latency())).await;
        self.gives_way.store(false, Ordering::Release);
    }

    /// Waits until this node leads.
    pub(crate) async fn activated(&self) -> Result<(), Error> {
        let mut metrics = self.raft.metrics();
        while self.leads().is_none() {
            if metrics.changed().await.is_err() {
                return Err(self.stop_reason());
            }
        }
        Ok(())
    }

    /// Waits until this node does not lead.
    pub(crate) async fn deposed(&self) {
        // Losing the quorum is no event that could be waited for.
        while self.leads().is_some() {
            sleep(self.config.heartbeat_interval).await;
        }
    }

    /// Waits until another node leads, or probably does. A leader whose followers have just become slow is without a
    /// quorum for a moment, and goes on.
    pub(crate) async fn replaced(&self) {
        let interval = self.config.heartbeat_interval;
        let mut waited = Duration::ZERO;
        while self.elected().is_some()
            && waited < PROPOSAL_WAIT_TIMEOUTS * self.config.election_timeout
        {
            sleep(interval).await;
            waited = if self.leads().is_some() { Duration::ZERO } else { waited + interval };
        }
    }
}
