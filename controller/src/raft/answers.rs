//! Handlers for the other voters' Raft requests. They check the target, apply the lease and
//! newcomer rules, and delegate to openraft.

use std::sync::PoisonError;

use openraft::{
    errors::{Fatal, RaftError},
    raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest},
};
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
    stored::{Position, decode_entry},
    type_config::{Entry, LogId, Snapshot, SnapshotMeta, TypeConfig, Vote, VoterKey},
};
use crate::controller::locked;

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
        self.check(&request.cluster_id, request.target)?;
        self.hear(request.is_followed)?;
        let entries: Result<Vec<Entry>, _> =
            request.entries.into_iter().map(decode_entry).collect();
        let entries = entries.map_err(|error| {
            tracing::error!(%error, "cannot decode a log entry from the leader");
            ErrorCode::UnsupportedVersion
        })?;
        let request = AppendEntriesRequest {
            vote: Vote::from(request.ballot),
            prev_log_id: request.previous.map(LogId::from),
            entries,
            leader_commit: request.committed.map(LogId::from),
        };
        let _shared = self.ballot_lock.read().await;
        let response = self.raft.append_entries(request).await.map_err(unavailable)?;
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            locked(&self.timer).acknowledged_leader(Instant::now());
            if let Some(newcomer) = &self.newcomer {
                newcomer.has_heard();
            }
        }
        let mut answer = RaftAppendResponse::default();
        match response {
            AppendEntriesResponse::Success => answer.verdict = Verdict::SUCCESS,
            AppendEntriesResponse::PartialSuccess(accepted) => {
                answer.verdict = Verdict::PARTIAL;
                answer.accepted = accepted.map(Position::from);
            }
            AppendEntriesResponse::Conflict => answer.verdict = Verdict::CONFLICT,
            AppendEntriesResponse::HigherVote(vote) => {
                answer.verdict = Verdict::HIGHER_VOTE;
                answer.higher = Some((&vote).into());
            }
        }
        Ok(answer)
    }

    pub(crate) async fn vote(&self, request: RaftVoteRequest) -> RaftVoteResponse {
        match self.try_vote(request).await {
            Ok(response) => response,
            Err(error_code) => RaftVoteResponse { error_code, ..Default::default() },
        }
    }

    async fn try_vote(&self, request: RaftVoteRequest) -> Result<RaftVoteResponse, ErrorCode> {
        self.check(&request.cluster_id, request.target)?;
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
        self.check(&request.cluster_id, request.target)?;
        self.hear(false)?;
        let whole = {
            let mut incoming = self.incoming.lock().unwrap_or_else(PoisonError::into_inner);
            incoming.take(&request)?
        };
        let mut answer = RaftSnapshotResponse { ballot: request.ballot, ..Default::default() };
        if let Some(snapshot) = whole {
            let meta = SnapshotMeta::try_from(request.description)
                .map_err(|_| ErrorCode::InvalidRequest)?;
            let snapshot = Snapshot { meta, snapshot };
            let vote = Vote::from(request.ballot);
            let _shared = self.ballot_lock.read().await;
            let installed = self.raft.install_full_snapshot(vote, snapshot).await;
            let own_vote = installed.map_err(unavailable_core)?.vote;
            if own_vote == vote {
                locked(&self.timer).acknowledged_leader(Instant::now());
            }
            answer.ballot = (&own_vote).into();
        }
        Ok(answer)
    }

    /// Rejects the leader's request if this node is a newcomer that does not accept that leader
    /// yet.
    fn hear(&self, is_followed: bool) -> Result<(), ErrorCode> {
        match &self.newcomer {
            Some(newcomer) if !newcomer.hears(is_followed) => Err(ErrorCode::BrokerNotAvailable),
            _ => Ok(()),
        }
    }

    /// Checks that a request is addressed to this voter and this cluster.
    fn check(&self, cluster_id: &str, target: VoterKey) -> Result<(), ErrorCode> {
        let error = if *cluster_id != *self.config.cluster_id {
            ErrorCode::InconsistentClusterId
        } else if target != self.config.key {
            ErrorCode::InvalidVoterKey
        } else {
            return Ok(());
        };
        // The leader retries many times per second, so log only when the target changes.
        let asked_for = Some((cluster_id.to_owned(), target));
        let mut last = self.last_mistaken.lock().unwrap_or_else(PoisonError::into_inner);
        if *last != asked_for {
            *last = asked_for;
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
