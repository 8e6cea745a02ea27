//! RaftRegister, through which a controller that no leader contacts makes itself known.
//!
//! The leader pushes the log, so it must be told about a new controller, one that was unregistered,
//! and one whose address has changed. With `controller.quorum.auto.join.enable`, an observer also
//! requests its own promotion.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use protocol::{
    ErrorCode, Request,
    api::{
        add_raft_voter::{AddRaftVoterListener, AddRaftVoterRequest},
        remove_raft_voter::RemoveRaftVoterRequest,
    },
};
use tokio::time::{Instant, sleep};

use super::VoterChanges;
use crate::{Member, VoterEndpoint, VoterKey, quorum_bootstrap::REQUEST_TIMEOUT, raft::connect};

/// For how many election timeouts a voter is without a leader before it registers. Ordinary
/// elections end sooner.
const VOTER_SILENCE_TIMEOUTS: u32 = 10;
/// The same for any other controller.
const OBSERVER_SILENCE_TIMEOUTS: u32 = 3;
/// The timeout of an automatic AddRaftVoter or RemoveRaftVoter request.
const JOIN_TIMEOUT_MS: u16 = 30_000;
/// For how many election timeouts an observer must look superseded before it is dropped. A new one
/// is silent at first, too.
const SUPERSEDED_TIMEOUTS: u32 = 15;
/// For how long a new controller looks for the leader in silence. The others may start later.
const JOIN_WARNING_DELAY: Duration = Duration::from_secs(10);
/// The most addresses that are remembered from the other controllers' responses.
const HINTS_MAX: usize = 32;

protocol::api! {
    key RaftRegister, versions 0..=0, flexible 0..;

    /// Requests that the leader replicate its log to the sender.
    request RaftRegisterRequest {
        cluster_id: String { 0.. },
        /// The sender, and the address of its controller listener.
        member: Member { 0.. },
        /// Whether the log has the address of another of the sender's listeners, which is to be
        /// replaced although it still works.
        changes_listener: bool { 0.., tag 10260 },
    }

    /// The result; NOT_CONTROLLER from any controller but the active one.
    response RaftRegisterResponse {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// The voters in the responder's log, so that the sender can find the leader.
        voters: Vec<Member> { 0.. },
    }
}

/// The task that keeps this controller a member of the quorum.
pub(crate) struct Registration {
    pub changes: Arc<VoterChanges>,
    /// The address of this node's controller listener.
    pub endpoint: VoterEndpoint,
    /// The ports of its other controller listeners.
    pub other_listener_ports: Vec<u16>,
    /// The configured controllers.
    pub configured: Vec<VoterEndpoint>,
    pub election_timeout: Duration,
    /// Whether this node is still to make itself a voter. It does so once per process, so that a
    /// removed voter stays removed until it restarts.
    pub joins: bool,
}

impl Registration {
    pub(crate) async fn run(mut self) {
        let changes = Arc::clone(&self.changes);
        let _panic_guard = changes.quorum.panic_guard("the controller registration task");
        let (started_at, mut hints, mut logged) = (Instant::now(), Vec::new(), None);
        let mut superseded = (BTreeSet::new(), started_at);
        let mut endpoint_checked = None;

        loop {
            let result = if let Some(term) = changes.quorum.leading_term() {
                self.joins = false;
                let state = Some((term, changes.quorum.info().observers.len()));
                if endpoint_checked != state
                    && changes.update_own_endpoint(&self.endpoint).await.is_ok()
                {
                    endpoint_checked = state;
                }
                if self.changes_listener() {
                    // A failed write is repeated in the next round.
                    let _ = changes.set_endpoint(changes.key, &self.endpoint).await;
                }
                for (key, endpoint) in changes.quorum.pending_moves() {
                    // A failed write is repeated in the next round.
                    let _ = changes.move_member(key, &endpoint).await;
                }
                self.forget_superseded_observers(&mut superseded).await;
                Ok(())
            } else if self.needs_registration(started_at) || self.changes_listener() {
                self.register(&mut hints, started_at).await
            } else {
                self.join().await
            };

            let problem = result.err();
            if let Some(reason) = problem.as_ref().filter(|_| problem != logged) {
                tracing::warn!(reason, "controller cannot join the quorum; retrying");
            }
            logged = problem;
            sleep(self.election_timeout).await;
        }
    }

    /// `superseded` has the observers that looked superseded in the last round, and since when. A
    /// failed write is repeated in the next round.
    async fn forget_superseded_observers(&self, superseded: &mut (BTreeSet<VoterKey>, Instant)) {
        let keys = self.changes.superseded_observers();
        if keys != superseded.0 || keys.is_empty() {
            *superseded = (keys, Instant::now());
        } else if superseded.1.elapsed() > SUPERSEDED_TIMEOUTS * self.election_timeout {
            let _ = self.changes.forget_superseded(keys).await;
        }
    }

    /// Whether the log has the address of a listener that is no longer this node's first. It must be
    /// replaced while it works, so that the listener can be removed without losing a voter.
    fn changes_listener(&self) -> bool {
        let VoterChanges { quorum, key, .. } = &*self.changes;
        let is_other =
            |port: u16| port != self.endpoint.port && self.other_listener_ports.contains(&port);
        !self.other_listener_ports.is_empty()
            && quorum.info().member(key).is_some_and(|own| is_other(own.endpoint.port))
    }

    fn needs_registration(&self, started_at: Instant) -> bool {
        let VoterChanges { quorum, key, .. } = &*self.changes;
        let contact = quorum.last_leader_contact();
        let info = quorum.info();
        if info.voters.contains_key(key) {
            let silence = contact.unwrap_or(started_at).elapsed();
            return silence > VOTER_SILENCE_TIMEOUTS * self.election_timeout;
        }
        // Without a log, only a newcomer knows that its quorum exists. An initial voter waits for the
        // bootstrap.
        (quorum.is_catching_up() || !info.voters.is_empty())
            && contact
                .is_none_or(|at| at.elapsed() > OBSERVER_SILENCE_TIMEOUTS * self.election_timeout)
    }

    /// Sends RaftRegister to every known controller. The error is the leader's reason to refuse.
    async fn register(
        &self,
        hints: &mut Vec<VoterEndpoint>,
        started_at: Instant,
    ) -> Result<(), String> {
        let VoterChanges { quorum, cluster_id, key, .. } = &*self.changes;
        let in_log = quorum.voter_members().into_iter().map(|voter| voter.endpoint);
        let mut targets = Vec::new();
        for at in self.configured.iter().cloned().chain(in_log).chain(hints.drain(..)) {
            if at != self.endpoint && !targets.contains(&at) {
                targets.push(at);
            }
        }
        let member = Member { key: *key, endpoint: self.endpoint.clone() };
        let request = RaftRegisterRequest {
            cluster_id: cluster_id.to_string(),
            member,
            changes_listener: self.changes_listener(),
        };
        let mut responses: FuturesUnordered<_> =
            targets.iter().map(|at| self.call(at, &request, REQUEST_TIMEOUT)).collect();
        let mut result = Ok(());
        if quorum.last_leader_contact().is_none()
            && quorum.is_catching_up()
            && started_at.elapsed() > JOIN_WARNING_DELAY
        {
            let configured: Vec<_> = self.configured.iter().map(ToString::to_string).collect();
            result =
                Err(format!("no active controller is found through {}", configured.join(", ")));
        }
        while let Some(response) = responses.next().await {
            let Ok(response) = response else { continue };
            for Member { endpoint, .. } in response.voters {
                if hints.len() < HINTS_MAX && !hints.contains(&endpoint) {
                    hints.push(endpoint);
                }
            }
            match response.error_code {
                ErrorCode::None => return Ok(()),
                ErrorCode::NotController => {}
                error => result = check(error, response.error_message),
            }
        }
        result
    }

    /// Takes the next step towards becoming a voter, if this node is to become one. As in Kafka, the
    /// voter of an earlier disk of this node is removed first.
    async fn join(&mut self) -> Result<(), String> {
        let changes = Arc::clone(&self.changes);
        let VoterChanges { quorum, cluster_id, key, listener_name, .. } = &*changes;
        if !self.joins || quorum.is_catching_up() || !quorum.has_applied_leader_entry() {
            return Ok(());
        }
        let Some((_, _, leader)) = quorum.leader() else { return Ok(()) };
        let cluster_id = Some(cluster_id.to_string());
        let timeout = Duration::from_millis(JOIN_TIMEOUT_MS.into());
        match quorum.info().voter_with_id(key.node_id) {
            Some(voter) if voter == *key => {
                self.joins = false;
                Ok(())
            }
            Some(VoterKey { node_id: voter_id, directory_id: voter_directory_id }) => {
                let request = RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id };
                let response = self.call(&leader, &request, timeout).await?;
                check(response.error_code, response.error_message)
            }
            None => {
                let VoterEndpoint { host, port } = self.endpoint.clone();
                let request = AddRaftVoterRequest {
                    cluster_id,
                    timeout_ms: JOIN_TIMEOUT_MS.into(),
                    voter_id: key.node_id,
                    voter_directory_id: key.directory_id,
                    listeners: vec![AddRaftVoterListener {
                        name: listener_name.clone(),
                        host,
                        port,
                    }],
                    ack_when_committed: true,
                };
                let response = self.call(&leader, &request, timeout).await?;
                self.joins = !response.error_code.is_none();
                check(response.error_code, response.error_message)
            }
        }
    }

    async fn call<R: Request>(
        &self,
        at: &VoterEndpoint,
        request: &R,
        timeout: Duration,
    ) -> Result<R::Response, String> {
        let call = async { connect(&*self.changes.net, at, timeout).await?.call(request).await };
        call.await.map_err(|error| error.to_string())
    }
}

fn check(error: ErrorCode, message: Option<String>) -> Result<(), String> {
    if error.is_none() { Ok(()) } else { Err(message.unwrap_or_else(|| error.to_string())) }
}
