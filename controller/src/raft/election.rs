//! Raft leader election: drives the election timer, runs pre-votes, and decides whether to consider
//! a vote request.
//!
//! openraft's timers are fixed at startup, and one value bounds both the failover time and the time
//! that a vote may take. They are therefore disabled, and openraft only manages terms, votes and
//! the log. Every vote holds [`Quorum::ballot_lock`] exclusively and every leader request holds it
//! shared, so no vote can be cast between acknowledging a leader and extending its lease.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{StreamExt, stream};
use openraft::{
    RaftNetworkFactory, ServerState,
    errors::RaftError,
    raft::{VoteRequest, VoteResponse},
};
use openraft_rt::{AsyncRuntime, WatchReceiver};
use rand::RngExt;
use tokio::time::{Instant, sleep};

use super::{
    Quorum, VoterEndpoint, VoterKey,
    membership::may_lead,
    runtime::Runtime,
    type_config::{TypeConfig, Vote},
};

impl Quorum {
    /// Campaigns whenever the election timer expires, until the quorum stops.
    pub(crate) async fn run_elections(&self) {
        let _panic_guard = self.panic_guard("the election timer");
        loop {
            let jitter = Runtime::thread_rng().random();
            self.wait_for_election_timeout(jitter).await;
            tokio::select! {
                biased;
                () = self.wait_for_timer_reset(jitter) => continue,
                () = self.win_pre_vote() => {}
            }
            let _exclusive = self.ballot_lock.write().await;
            if self.time_to_campaign(jitter).is_zero() {
                self.timer.lock().voted(Instant::now());
                if self.raft.trigger().elect(false).await.is_err() {
                    return;
                }
            }
        }
    }

    async fn wait_for_election_timeout(&self, jitter: f64) {
        loop {
            let left = self.time_to_campaign(jitter);
            if !left.is_zero() {
                // Latency samples expire, which can move the deadline earlier.
                sleep(left.min(2 * self.config.election_timeout)).await;
                continue;
            }
            // Wait for any leader request that is blocked on this node's disk: that leader is still
            // alive.
            let _exclusive = self.ballot_lock.write().await;
            if self.time_to_campaign(jitter).is_zero() {
                return;
            }
        }
    }

    async fn wait_for_timer_reset(&self, jitter: f64) {
        while self.time_to_campaign(jitter).is_zero() {
            sleep(self.config.heartbeat_interval).await;
        }
    }

    fn time_to_campaign(&self, jitter: f64) -> Duration {
        let can_campaign = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.state != ServerState::Leader && may_lead(&metrics)
        };
        if !can_campaign || self.is_catching_up() || self.is_stopping() || self.is_held() {
            return self.config.election_timeout;
        }
        let step = self.election_step_latency();
        self.timer.lock().campaign_at(step, jitter).saturating_duration_since(Instant::now())
    }

    /// Waits until a quorum grants a pre-vote. Each voter is polled repeatedly and independently,
    /// so a slow or unreachable voter needs no timeout for the round.
    async fn win_pre_vote(&self) {
        let voters = self.voter_endpoints();
        let others = voters.iter().filter(|(key, _)| *key != self.config.key);
        let polls = others.map(|(key, endpoint)| {
            Box::pin(stream::unfold(None, move |their_term| async move {
                let (is_granted, term) = self.poll_voter(*key, endpoint, their_term).await;
                Some(((*key, is_granted), Some(term)))
            }))
        });
        let mut responses = stream::select_all(polls.collect::<Vec<_>>());
        // This node's own vote does not count if its last entry removes it.
        let own = voters.iter().map(|(key, _)| *key).filter(|key| *key == self.config.key);
        let mut granted: BTreeSet<_> = own.collect();
        while granted.len() <= voters.len() / 2
            && let Some((voter, is_granted)) = responses.next().await
        {
            match is_granted {
                true => granted.insert(voter),
                false => granted.remove(&voter),
            };
        }
    }

    /// Requests one pre-vote, after a pause unless it is the first. Returns the result and the voter's term.
    ///
    /// The request is for a term above the voter's. If that is above this node's next term too, the real election fails
    /// once, and this node learns the term from it.
    async fn poll_voter(
        &self,
        voter: VoterKey,
        endpoint: &VoterEndpoint,
        their_term: Option<u64>,
    ) -> (bool, u64) {
        if their_term.is_some() {
            let pause = Runtime::thread_rng().random_range(0.25..0.75);
            sleep(self.config.election_timeout.mul_f64(pause)).await;
        }
        let term = self.raft.metrics().borrow_watched().current_term.max(their_term.unwrap_or(0));
        let vote = Vote::new(term.saturating_add(1), self.config.key);
        let request = VoteRequest::new(vote, self.log.last_log_id());
        let peer = self.network.clone().new_client(voter, endpoint).await;
        match peer.request_vote(request, true).await {
            Ok(response) => (response.vote_granted, response.vote.leader_id().term),
            Err(_) => (false, term),
        }
    }

    /// Handles a vote or pre-vote request.
    pub(super) async fn consider_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        is_pre_vote: bool,
    ) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
        let own_vote = || self.raft.metrics().borrow_watched().vote;
        let respond = |granted| Ok(VoteResponse::new(own_vote(), self.log.last_log_id(), granted));
        // Also checked before locking, because a leader has no lease while the lock is held.
        if !self.may_grant_vote(is_pre_vote) {
            return respond(false);
        }
        let _exclusive = self.ballot_lock.write().await;
        if !self.may_grant_vote(is_pre_vote) {
            return respond(false);
        }
        if is_pre_vote {
            let is_later = request.vote.leader_id().term > own_vote().leader_id().term;
            return respond(is_later && request.last_log_id >= self.log.last_log_id());
        }
        // The flag skips openraft's own lease check, which is replaced by the one above.
        let response = self.raft.vote(VoteRequest { leadership_transfer: true, ..request }).await?;
        if response.vote_granted {
            self.timer.lock().voted(Instant::now());
        }
        Ok(response)
    }

    fn may_grant_vote(&self, is_pre_vote: bool) -> bool {
        if self.is_catching_up() || self.term_with_quorum().is_some() {
            return false;
        }
        let (step, now) = (self.election_step_latency(), Instant::now());
        let timer = self.timer.lock();
        if is_pre_vote { timer.may_pre_vote(step, now) } else { timer.may_vote(now) }
    }

    fn election_step_latency(&self) -> Duration {
        let voters = self.voter_count();
        self.latencies.lock().election_step_latency(voters, Instant::now())
    }

    /// When this node last acknowledged a leader.
    pub(crate) fn last_leader_contact(&self) -> Option<Instant> {
        self.timer.lock().leader_contact
    }

    pub(super) fn voter_endpoints(&self) -> Vec<(VoterKey, VoterEndpoint)> {
        let membership = self.raft.metrics().borrow_watched().membership_config.clone();
        let endpoint = |key| Some((key, membership.membership().get_node(&key)?.clone()));
        membership.voter_ids().filter_map(endpoint).collect()
    }
}
