//! Handlers for the other voters' Raft requests. They check the target and the content, apply the
//! lease and newcomer rules, and delegate to openraft.

use openraft::{
    errors::{Fatal, RaftError},
    raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest},
};
use openraft_rt::WatchReceiver as _;
use protocol::ErrorCode;
use tokio::time::Instant;

use super::{
    Quorum,
    message::{
        Verdict,
        append::{RaftAppendRequest, RaftAppendResponse},
        snapshot::{RaftSnapshotRequest, RaftSnapshotResponse},
        vote::{RaftVoteRequest, RaftVoteResponse},
    },
    request_checks::{Receiver, Refusal, check_image, fit},
    stored::{Position, decode_entry},
    type_config::{Entry, LogId, Snapshot, SnapshotMeta, TypeConfig, Vote, VoterKey},
};
use crate::blocking;

impl Quorum {
    pub(crate) async fn append(&self, request: RaftAppendRequest) -> RaftAppendResponse {
        match self.try_append(request).await {
            Ok(response) => response,
            Err(error_code) => RaftAppendResponse { error_code, ..Default::default() },
        }
    }

    async fn try_append(
        &self,
        request: RaftAppendRequest,
    ) -> Result<RaftAppendResponse, ErrorCode> {
        self.check_target(&request.cluster_id, request.target)?;
        self.check_not_held()?;
        self.check_leader_accepted(request.is_followed)?;
        let entries: Result<Vec<Entry>, _> =
            request.entries.into_iter().map(decode_entry).collect();
        let entries = entries.map_err(|error| self.refuse(Refusal::undecodable(error)))?;
        let RaftAppendRequest { ballot, previous, committed, successor, .. } = request;
        if let Some(successor) = successor {
            self.leader_resigned(Vote::from(ballot), successor).await;
            return Ok(RaftAppendResponse::default());
        }
        let checked = self.receiver().check_append(ballot, previous, committed, &entries);
        checked.map_err(|refusal| self.refuse(refusal))?;
        // openraft would commit a position beyond the end of the log if its term is lower. After
        // the conflicting entries are truncated, the leader's next request brings it again.
        let last = self.log.last_log_id().map(Position::from);
        let committed = committed.filter(|committed| {
            last.is_none_or(|last| committed.term >= last.term) || fit(Some(*committed), last)
        });
        let request = AppendEntriesRequest {
            vote: Vote::from(ballot),
            prev_log_id: previous.map(LogId::from),
            entries,
            leader_commit: committed.map(LogId::from),
        };
        let _shared = self.ballot_lock.read().await;
        let response = self.raft.append_entries(request).await.map_err(unavailable)?;
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.timer
                .lock()
                .acknowledged_leader(Vote::from(ballot).leader_id().term, Instant::now());
            if let Some(newcomer) = &self.newcomer {
                newcomer.record_leader();
            }
        }
        let mut reply = RaftAppendResponse::default();
        match response {
            AppendEntriesResponse::Success => reply.verdict = Verdict::SUCCESS,
            AppendEntriesResponse::PartialSuccess(accepted) => {
                reply.verdict = Verdict::PARTIAL;
                reply.accepted = accepted.map(Position::from);
            }
            AppendEntriesResponse::Conflict => reply.verdict = Verdict::CONFLICT,
            AppendEntriesResponse::HigherVote(vote) => {
                reply.verdict = Verdict::HIGHER_VOTE;
                reply.higher = Some((&vote).into());
            }
        }
        Ok(reply)
    }

    pub(crate) async fn vote(&self, request: RaftVoteRequest) -> RaftVoteResponse {
        match self.try_vote(request).await {
            Ok(response) => response,
            Err(error_code) => RaftVoteResponse { error_code, ..Default::default() },
        }
    }

    async fn try_vote(&self, request: RaftVoteRequest) -> Result<RaftVoteResponse, ErrorCode> {
        self.check_target(&request.cluster_id, request.target)?;
        self.check_not_held()?;
        self.receiver().check_vote(request.ballot).map_err(|refusal| self.refuse(refusal))?;
        let candidate = VoteRequest::new(Vote::from(request.ballot), request.last.map(LogId::from));
        let response =
            self.consider_vote(candidate, request.pre_vote).await.map_err(unavailable)?;
        Ok(RaftVoteResponse {
            error_code: ErrorCode::None,
            granted: response.vote_granted,
            ballot: (&response.vote).into(),
            last: response.last_log_id.map(Position::from),
        })
    }

    pub(crate) async fn snapshot(&self, request: RaftSnapshotRequest) -> RaftSnapshotResponse {
        match self.try_snapshot(request).await {
            Ok(response) => response,
            Err(error_code) => RaftSnapshotResponse { error_code, ..Default::default() },
        }
    }

    async fn try_snapshot(
        &self,
        request: RaftSnapshotRequest,
    ) -> Result<RaftSnapshotResponse, ErrorCode> {
        self.check_target(&request.cluster_id, request.target)?;
        self.check_not_held()?;
        self.check_leader_accepted(false)?;
        let checked = self.receiver().check_snapshot(request.ballot, &request.description);
        checked.map_err(|refusal| self.refuse(refusal))?;
        let complete = {
            let mut incoming = self.incoming.lock();
            incoming.add_chunk(&request)?
        };
        let mut response = RaftSnapshotResponse { ballot: request.ballot, ..Default::default() };
        if let Some(snapshot) = complete {
            let meta = SnapshotMeta::try_from(request.description)
                .map_err(|_| ErrorCode::InvalidRequest)?;
            let copy = Snapshot { meta: meta.clone(), snapshot: snapshot.clone() };
            let checked = blocking::run(move || check_image(copy)).await;
            checked.map_err(|refusal| self.refuse(refusal))?;
            let snapshot = Snapshot { meta, snapshot };
            let vote = Vote::from(request.ballot);
            let _shared = self.ballot_lock.read().await;
            let installed = self.raft.install_full_snapshot(vote, snapshot).await;
            let own_vote = installed.map_err(unavailable_core)?.vote;
            if own_vote == vote {
                self.timer.lock().acknowledged_leader(vote.leader_id().term, Instant::now());
            }
            response.ballot = (&own_vote).into();
        }
        Ok(response)
    }

    fn receiver(&self) -> Receiver {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let applied = metrics.last_applied.map(Position::from);
        Receiver { key: self.config.key, term: metrics.current_term, applied }
    }

    /// The sender retries many times per second, so a reason is logged only when it changes.
    fn refuse(&self, Refusal { error, reason }: Refusal) -> ErrorCode {
        let mut last = self.last_refusal.lock();
        if *last != reason {
            tracing::error!(reason, "refused a Raft request");
            *last = reason;
        }
        error
    }

    /// Rejects the leader's request if this node is a newcomer that does not accept that leader
    /// yet.
    fn check_leader_accepted(&self, is_followed: bool) -> Result<(), ErrorCode> {
        match &self.newcomer {
            Some(newcomer) if !newcomer.accepts_leader(is_followed) => {
                Err(ErrorCode::BrokerNotAvailable)
            }
            _ => Ok(()),
        }
    }

    fn check_not_held(&self) -> Result<(), ErrorCode> {
        if self.is_held() { Err(ErrorCode::BrokerNotAvailable) } else { Ok(()) }
    }

    /// Checks that a request is addressed to this voter and this cluster.
    fn check_target(&self, cluster_id: &str, target: VoterKey) -> Result<(), ErrorCode> {
        let error = if *cluster_id != *self.config.cluster_id {
            ErrorCode::InconsistentClusterId
        } else if target != self.config.key {
            ErrorCode::InvalidVoterKey
        } else {
            return Ok(());
        };
        // The leader retries many times per second, so log only when the target changes.
        let misdirected = Some((cluster_id.to_owned(), target));
        let mut last = self.last_misdirected.lock();
        if *last != misdirected {
            *last = misdirected;
            tracing::warn!(cluster_id, %target, "rejected a Raft request addressed to another voter or cluster");
        }
        Err(error)
    }
}

/// The quorum has stopped on this node. The sender retries until the node is back.
fn unavailable<E: std::fmt::Debug>(error: RaftError<TypeConfig, E>) -> ErrorCode {
    tracing::debug!(?error, "Raft request failed: the quorum has stopped");
    ErrorCode::BrokerNotAvailable
}

fn unavailable_core(error: Fatal<TypeConfig>) -> ErrorCode {
    tracing::debug!(%error, "Raft request failed: the quorum has stopped");
    ErrorCode::BrokerNotAvailable
}
