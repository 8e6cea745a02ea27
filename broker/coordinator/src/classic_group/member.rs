//! One member of a classic group.

use std::time::Duration;

use bytes::Bytes;
use protocol::{
    ErrorCode, GroupInstanceId, MemberId,
    api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse},
    api::sync_group::SyncGroupResponse,
};

use crate::{
    RequestId, Response,
    effects::EffectsBuilder,
    member_table::{IndexEntry, Indexed},
};

/// A member's request whose response waits for other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PendingRequest {
    Join(RequestId),
    Sync(RequestId),
}

/// One member of a classic group.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) group_instance_id: Option<GroupInstanceId>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) session_timeout_ms: i32,
    /// The supported protocols, in order of preference.
    pub(super) protocols: Vec<JoinGroupRequestProtocol>,
    /// The assignment from the leader, opaque to the coordinator.
    pub(super) assignment: Bytes,
    /// When the session expires.
    pub(super) session_deadline: Duration,
    /// Whether the member awaits its first generation, and so can't heartbeat yet.
    pub(super) is_new: bool,
    /// Whether the member has sent SyncGroup in this generation.
    pub(super) has_synced: bool,
    pub(super) pending_request: Option<PendingRequest>,
}

/// Converts a request's timeout; a negative value becomes zero.
pub(super) fn timeout(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

impl Indexed for Member {
    fn index_entry(&self) -> IndexEntry {
        IndexEntry {
            deadline: self.session_deadline,
            instance: self.group_instance_id.clone(),
            is_joining: self.is_joining(),
            target_size: 0,
        }
    }
}

impl Member {
    /// Updates the timeouts and protocols from a JoinGroup.
    pub(super) fn update(&mut self, request: JoinGroupRequest) {
        self.rebalance_timeout_ms = request.rebalance_timeout_ms;
        self.session_timeout_ms = request.session_timeout_ms;
        self.protocols = request.protocols;
    }

    pub(super) fn is_static(&self) -> bool {
        self.group_instance_id.is_some()
    }

    pub(super) fn is_joining(&self) -> bool {
        matches!(self.pending_request, Some(PendingRequest::Join(_)))
    }

    pub(super) fn protocol_names(&self) -> impl Iterator<Item = &str> {
        self.protocols.iter().map(|protocol| protocol.name.as_str())
    }

    /// The member's metadata for a protocol, which the leader receives.
    pub(super) fn metadata(&self, protocol_name: Option<&str>) -> Bytes {
        let protocol = self.protocols.iter().find(|p| Some(p.name.as_str()) == protocol_name);
        protocol.map(|protocol| protocol.metadata.clone()).unwrap_or_default()
    }

    /// Restarts the session timeout.
    pub(super) fn renew_session(&mut self, now: Duration) {
        self.session_deadline = now + timeout(self.session_timeout_ms);
    }

    /// Parks a request. A member has one connection at a time, so it must have abandoned any
    /// earlier pending request, which gets REBALANCE_IN_PROGRESS.
    pub(super) fn park_request(
        &mut self,
        pending_request: PendingRequest,
        effects: &mut EffectsBuilder,
    ) {
        self.fail_pending_request(MemberId::default(), ErrorCode::RebalanceInProgress, effects);
        self.pending_request = Some(pending_request);
    }

    /// Fails the member's pending request, if it has one.
    pub(super) fn fail_pending_request(
        &mut self,
        member_id: MemberId,
        error: ErrorCode,
        effects: &mut EffectsBuilder,
    ) {
        match self.pending_request.take() {
            Some(PendingRequest::Join(request_id)) => {
                effects.respond(request_id, join_error(member_id, error))
            }
            Some(PendingRequest::Sync(request_id)) => {
                effects.respond(request_id, sync_error(error))
            }
            None => {}
        }
    }
}

pub(crate) fn join_error(member_id: MemberId, error_code: ErrorCode) -> Response {
    Response::JoinGroup(JoinGroupResponse { error_code, member_id, ..Default::default() })
}

pub(crate) fn sync_error(error_code: ErrorCode) -> Response {
    Response::SyncGroup(SyncGroupResponse { error_code, ..Default::default() })
}
