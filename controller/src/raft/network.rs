//! The network adapter: sends openraft's RPCs to the other voters as Ottla's Raft messages.

use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    metrics::RaftMetrics,
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
    },
};
use openraft_rt::{Instant as _, WatchReceiver};
use protocol::{BrokerId, ErrorCode, Request, Timestamp, limit, sync::Mutex, variation::Limit};
use tokio::time::Instant;

use super::{
    RuntimeInstant,
    membership::is_sole_voter,
    message::{
        Verdict,
        append::{RaftAppendRequest, RaftAppendResponse},
        snapshot::RaftSnapshotRequest,
        vote::RaftVoteRequest,
    },
    peer_link::{Call, CallError, Link, Links},
    stored::encode_entry,
    type_config::{LogId, Snapshot, TypeConfig, Vote, VoterEndpoint, VoterKey},
    watch::Receiver,
};
use crate::{cluster_clock::ClockVotes, published::Published};

/// The size of a snapshot chunk.
const SNAPSHOT_CHUNK_BYTES: Limit = limit!(1 << 20, 256..=4096);
/// The delay before a snapshot chunk is hedged. It is long, because a duplicate restarts the
/// transfer.
const SNAPSHOT_HEDGE_AFTER: Duration = Duration::from_secs(20);
/// The hedge delay grows by one election timeout for each this many bytes of entries.
const BYTES_PER_HEDGE_INTERVAL: usize = 128 << 10;

/// A member's new address, which applies as long as the log has the old one.
#[derive(Clone, Debug)]
pub(super) struct Moved {
    pub from: VoterEndpoint,
    pub to: VoterEndpoint,
}

/// openraft's factory for [`Peer`] clients.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub(super) links: Arc<Links>,
    pub(super) cluster_id: Arc<str>,
    /// The configured addresses: see [`Network::endpoint_of`].
    pub(super) listed: Arc<BTreeMap<BrokerId, VoterEndpoint>>,
    /// The new addresses that members have reported while no leader could record them.
    pub(super) moved: Arc<Mutex<BTreeMap<VoterKey, Moved>>>,
    pub(super) published: Arc<Published>,
    /// Receives the other controllers' times, and has the majority's for them.
    pub(super) clock_votes: Arc<Mutex<ClockVotes>>,
    pub(super) election_timeout: Duration,
    /// This node's Raft metrics, set once openraft has started.
    pub(super) metrics: Arc<OnceLock<Receiver<RaftMetrics<TypeConfig>>>>,
}

impl Network {
    /// The address at which to contact a member. `controller.quorum.voters` overrides the log for
    /// the initial voters only, because a later member may reuse a node id on another host.
    pub(super) fn endpoint_of(&self, key: VoterKey, in_log: &VoterEndpoint) -> VoterEndpoint {
        let initial = &self.published.current().initial_voters;
        let is_initial = initial.is_empty() || initial.contains(&key);
        let listed = self.listed.get(&key.node_id).filter(|_| is_initial);
        let moved = self.moved.lock();
        let moved = moved.get(&key).filter(|moved| moved.from == *in_log).map(|moved| &moved.to);
        listed.or(moved).unwrap_or(in_log).clone()
    }

    /// -1 if unknown.
    fn majority_time(&self) -> Timestamp {
        self.clock_votes.lock().last_result(Instant::now()).unwrap_or(Timestamp(-1))
    }

    /// Whether a quorum has acknowledged this node, as the leader with this vote, after `then`.
    fn is_followed_since(&self, vote: &Vote, then: RuntimeInstant) -> bool {
        self.metrics.get().map(WatchReceiver::borrow_watched).is_some_and(|metrics| {
            let is_acknowledged = metrics.last_quorum_acked.is_some_and(|last| *last > then);
            metrics.vote == *vote && (is_acknowledged || is_sole_voter(&metrics))
        })
    }

    /// Whether this node has moved past the vote's term, or has stopped.
    fn is_term_over(&self, vote: &Vote) -> bool {
        self.metrics.get().map(WatchReceiver::borrow_watched).is_some_and(|metrics| {
            metrics.current_term > vote.leader_id().term || metrics.running_state.is_err()
        })
    }
}

/// The RPC client for one other voter.
#[derive(Debug)]
pub(crate) struct Peer {
    network: Network,
    target: VoterKey,
    endpoint: VoterEndpoint,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: VoterKey, endpoint: &VoterEndpoint) -> Peer {
        Peer { network: self.clone(), target, endpoint: endpoint.clone() }
    }
}

impl From<CallError> for RPCError<TypeConfig> {
    fn from(error: CallError) -> Self {
        match error {
            // The voter may only be slow or temporarily partitioned.
            CallError::TimedOut(_) | CallError::Client(client::Error::Disconnected { .. }) => {
                Self::Network(NetworkError::new(&error))
            }
            _ => Self::Unreachable(Unreachable::new(&error)),
        }
    }
}

fn check(code: ErrorCode) -> Result<(), CallError> {
    if code.is_none() { Ok(()) } else { Err(CallError::Refused(code)) }
}

impl Peer {
    async fn call<R>(
        &self,
        vote: &Vote,
        hedge_after: Duration,
        request: &(dyn Fn(&Link) -> R + Sync),
        error_of: fn(&R::Response) -> ErrorCode,
    ) -> Result<(Arc<Link>, R::Response), CallError>
    where
        R: Request + Send + Sync,
        R::Response: Send,
    {
        let target = self.target;
        // openraft keeps a client when its member's endpoint or role changes.
        let metrics = self.network.metrics.get();
        let members = metrics.map(|it| Arc::clone(&it.borrow_watched().membership_config));
        let in_log = members.as_ref().and_then(|members| members.membership().get_node(&target));
        let endpoint = &self.network.endpoint_of(target, in_log.unwrap_or(&self.endpoint));
        let is_voter = members.is_none_or(|members| members.voter_ids().any(|key| key == target));
        let is_obsolete = &|| self.network.is_term_over(vote);
        self.network
            .links
            .call(Call { target, endpoint, is_voter, request, error_of, hedge_after, is_obsolete })
            .await
    }

    pub(super) async fn request_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        let message = |_: &Link| RaftVoteRequest {
            cluster_id: self.network.cluster_id.to_string(),
            generation: self.network.published.current().image.generation(),
            target: self.target,
            pre_vote,
            ballot: (&request.vote).into(),
            last: request.last_log_id.map(Into::into),
            leadership_transfer: request.leadership_transfer,
        };
        let hedge_after = self.network.election_timeout;
        let (_, response) =
            self.call(&request.vote, hedge_after, &message, |it| it.error_code).await?;
        check(response.error_code)?;
        let last = response.last.map(LogId::from);
        Ok(VoteResponse::new(Vote::from(response.ballot), last, response.granted))
    }

    /// Announces that the leader with this vote is stopping.
    pub(super) async fn resign(&self, vote: &Vote, successor: VoterKey) -> Result<(), CallError> {
        let message = |_: &Link| RaftAppendRequest {
            cluster_id: self.network.cluster_id.to_string(),
            generation: self.network.published.current().image.generation(),
            target: self.target,
            ballot: vote.into(),
            successor: Some(successor),
            ..RaftAppendRequest::default()
        };
        let (_, response) =
            self.call(vote, self.network.election_timeout, &message, |it| it.error_code).await?;
        check(response.error_code)
    }

    /// Sends a snapshot in chunks.
    async fn send_snapshot(&self, vote: &Vote, snapshot: &Snapshot) -> Result<Vote, CallError> {
        let bytes = &snapshot.snapshot;
        let mut position = 0;
        loop {
            let end = bytes.len().min(position + SNAPSHOT_CHUNK_BYTES.get());
            let message = |_: &Link| RaftSnapshotRequest {
                cluster_id: self.network.cluster_id.to_string(),
                generation: self.network.published.current().image.generation(),
                target: self.target,
                ballot: vote.into(),
                description: (&snapshot.meta).into(),
                position: position as u64,
                bytes: Bytes::slice(bytes, position..end),
                last: end == bytes.len(),
            };
            let (_, response) =
                self.call(vote, SNAPSHOT_HEDGE_AFTER, &message, |it| it.error_code).await?;
            check(response.error_code)?;
            let theirs = Vote::from(response.ballot);
            // A higher vote means that this node is no longer the leader.
            if end == bytes.len() || theirs != *vote {
                return Ok(theirs);
            }
            position = end;
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let entries: Vec<Bytes> = request.entries.iter().map(encode_entry).collect();
        let is_followed_since = |at: &_| self.network.is_followed_since(&request.vote, *at);
        let message = |link: &Link| RaftAppendRequest {
            cluster_id: self.network.cluster_id.to_string(),
            generation: self.network.published.current().image.generation(),
            target: self.target,
            ballot: (&request.vote).into(),
            previous: request.prev_log_id.map(Into::into),
            committed: request.leader_commit.map(Into::into),
            entries: entries.clone(),
            is_followed: link.refused_at.get().is_some_and(is_followed_since),
            successor: None,
            majority_time: self.network.majority_time(),
        };
        let bytes: usize = entries.iter().map(Bytes::len).sum();
        let intervals = u32::try_from(1 + bytes / BYTES_PER_HEDGE_INTERVAL).unwrap_or(u32::MAX);
        let hedge_after = self.network.election_timeout.saturating_mul(intervals);
        let hedge_after = hedge_after.min(SNAPSHOT_HEDGE_AFTER);
        let (link, response) =
            self.call(&request.vote, hedge_after, &message, |it| it.error_code).await?;

        let RaftAppendResponse { error_code, verdict, accepted, higher, steady_time, .. } =
            response;
        if error_code == ErrorCode::BrokerNotAvailable {
            link.refused_at.get_or_init(RuntimeInstant::now);
        }
        check(error_code)?;

        self.network.clock_votes.lock().record(self.target.node_id, steady_time, Instant::now());

        match (verdict, higher) {
            (Verdict::SUCCESS, _) => Ok(AppendEntriesResponse::Success),
            (Verdict::PARTIAL, _) => {
                Ok(AppendEntriesResponse::PartialSuccess(accepted.map(LogId::from)))
            }
            (Verdict::CONFLICT, _) => Ok(AppendEntriesResponse::Conflict),
            (Verdict::HIGHER_VOTE, Some(vote)) => {
                Ok(AppendEntriesResponse::HigherVote(vote.into()))
            }
            _ => Err(CallError::UnknownVerdict.into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        Ok(self.request_vote(request, false).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(&vote, &snapshot) => match sent {
                Ok(theirs) => Ok(SnapshotResponse::new(theirs)),
                Err(error) => Err(StreamingError::Unreachable(Unreachable::new(&error))),
            },
        }
    }
}
