//! JoinGroup: admits new members and handles rejoins.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use protocol::{
    ErrorCode, MemberId, Uuid,
    api::join_group::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember},
};

use super::{
    ClassicGroup, Member, PENDING_MEMBER_REBALANCE_TIMEOUT, PendingMember,
    member::{PendingRequest, join_error, timeout},
    rebalance::State,
};
use crate::{Cause, RequestId, Response, TopicAccess, effects::EffectsBuilder};

/// How long a new member may wait for its first generation. It can't heartbeat until then, so
/// without this limit a dead client would hold up one rebalance after another.
const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_mins(5);

/// The sender of a JoinGroup or ConsumerGroupHeartbeat request.
#[derive(Clone, Debug)]
pub struct ClientContext {
    /// The request's version.
    pub api_version: i16,
    /// The `client.id` from the request header.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// Randomness for a new member id, if one is needed.
    pub random: Uuid,
    /// Limits the topics that the sender's regular expression matches. `None` without ACLs.
    pub topic_access: Option<Arc<dyn TopicAccess>>,
}

/// The limit on a member's protocol metadata. Kafka returns the same error when it writes the
/// group's record, which must fit the offsets topic's `max.message.bytes` (1 MB by default).
const METADATA_BYTES_MAX: usize = 4 << 20;

impl ClientContext {
    /// A new unique member id.
    pub(crate) fn new_member_id(&self) -> MemberId {
        MemberId::from(self.random.to_string())
    }
}

impl ClassicGroup {
    /// Handles a JoinGroup from a new or an existing member.
    pub(crate) fn join(
        &mut self,
        request_id: RequestId,
        context: &ClientContext,
        mut request: JoinGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        let member_id = request.member_id.clone();
        // Copy the metadata, so that it doesn't keep the whole request buffer alive.
        for protocol in &mut request.protocols {
            protocol.metadata = Bytes::copy_from_slice(&protocol.metadata);
        }
        let bytes: usize = request.protocols.iter().map(|protocol| protocol.metadata.len()).sum();
        if bytes > METADATA_BYTES_MAX {
            effects.respond(request_id, join_error(member_id, ErrorCode::UnknownServerError));
        } else if !self.accepts_joining_member(&member_id, effects.config.max_size) {
            self.remove(
                &member_id,
                &Cause::of(&member_id, "the group has group.max.size members"),
                effects,
            );
            let error = join_error(MemberId::default(), ErrorCode::GroupMaxSizeReached);
            effects.respond(request_id, error);
            self.maybe_complete_join(effects);
        } else if !self.supports_protocols(&request.protocol_type, &request.protocols) {
            effects
                .respond(request_id, join_error(member_id, ErrorCode::InconsistentGroupProtocol));
        } else if member_id.as_str().is_empty() {
            self.join_as_new_member(request_id, context, request, effects);
        } else if request.group_instance_id.is_none() && self.is_pending(&member_id) {
            self.add_member(member_id, request_id, context, request, effects);
        } else {
            match self.check_member(&member_id, request.group_instance_id.as_ref()) {
                Ok(()) => self.rejoin(request_id, request, effects),
                Err(error) => effects.respond(request_id, join_error(member_id, error)),
            }
        }
    }

    fn is_pending(&self, member_id: &MemberId) -> bool {
        self.pending_members.contains_key(member_id)
    }

    /// Checks `group.max.size`. During a rebalance only members that have rejoined count, so the
    /// last to arrive are rejected.
    fn accepts_joining_member(&self, member_id: &MemberId, max_size: usize) -> bool {
        let member = self.members.get(member_id);
        match self.state {
            State::Empty => true,
            State::PreparingRebalance { .. } => {
                member.is_some_and(Member::is_joining) || self.members.joining() < max_size
            }
            _ => member.is_some() || self.members.len() < max_size,
        }
    }

    fn join_as_new_member(
        &mut self,
        request_id: RequestId,
        context: &ClientContext,
        request: JoinGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        let instance = request.group_instance_id.as_ref();
        let name = instance.map_or(context.client_id.as_str(), |instance| instance.as_str());
        let member_id = MemberId::from(format!("{name}-{}", context.random));

        if let Some(old_member_id) =
            instance.and_then(|instance| self.members.static_member(instance)).cloned()
        {
            self.replace_static_member(
                old_member_id,
                member_id,
                request_id,
                context,
                request,
                effects,
            );
        } else if instance.is_none() && context.api_version >= 4 {
            // KIP-394: the client must rejoin with this id, so a lost response leaves no orphaned
            // member.
            let session = timeout(request.session_timeout_ms);
            let pending = PendingMember {
                expires_at: effects.now.elapsed + session,
                blocks_rebalance_until: Some(
                    effects.now.elapsed + session.min(PENDING_MEMBER_REBALANCE_TIMEOUT),
                ),
            };
            self.pending_members.insert(member_id.clone(), pending);
            effects.respond(request_id, join_error(member_id, ErrorCode::MemberIdRequired));
        } else {
            self.add_member(member_id, request_id, context, request, effects);
        }
    }

    fn add_member(
        &mut self,
        member_id: MemberId,
        request_id: RequestId,
        context: &ClientContext,
        request: JoinGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        let cause =
            Cause::of(&member_id, Cause::JOINED).with_client_reason(request.reason.as_deref());
        self.extend_initial_delay(effects);
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type);
            self.leader = Some(member_id.clone());
        }

        let member = Member {
            group_instance_id: request.group_instance_id,
            client_id: context.client_id.clone(),
            client_host: context.client_host.clone(),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols,
            assignment: Bytes::new(),
            session_deadline: effects.now.elapsed + NEW_MEMBER_JOIN_TIMEOUT,
            is_new: true,
            has_synced: false,
            pending_request: Some(PendingRequest::Join(request_id)),
        };

        self.pending_members.remove(&member_id);
        self.insert_member(member_id, member);
        self.rebalance(cause, effects);
    }

    /// Handles a JoinGroup from an existing member.
    fn rejoin(
        &mut self,
        request_id: RequestId,
        request: JoinGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        let member_id = request.member_id.clone();
        let is_leader = self.is_leader(&member_id);
        let member = self.members.get(&member_id).expect("the member was validated");
        let changes_nothing = match self.state {
            // The member may have missed the response to its last JoinGroup.
            State::CompletingRebalance { .. } => member.protocols == request.protocols,
            // A rejoin by the leader always triggers a rebalance: the leader may have seen a change
            // that the coordinator hasn't, such as new partitions.
            State::Stable => member.protocols == request.protocols && !is_leader,
            _ => false,
        };
        if changes_nothing {
            effects.respond(request_id, self.join_response(&member_id));
        } else {
            let reason = match member.protocols == request.protocols {
                true => "the leader rejoined",
                false => "a member rejoined with a new subscription, or without revoked partitions",
            };
            let cause = Cause::of(&member_id, reason).with_client_reason(request.reason.as_deref());

            let mut member = self.take_member(&member_id).expect("the member was validated");
            member.update(request);
            member.park_request(PendingRequest::Join(request_id), effects);
            self.insert_member(member_id, member);
            self.rebalance(cause, effects);
        }
    }

    /// The JoinGroup response for a member of the current generation.
    pub(super) fn join_response(&self, member_id: &MemberId) -> Response {
        let to_response = |(member_id, member): (&MemberId, &Member)| JoinGroupResponseMember {
            member_id: member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            metadata: member.metadata(self.protocol_name.as_deref()),
        };
        let members = match self.is_leader(member_id) {
            true => self.members.iter().map(to_response).collect(),
            false => Vec::new(),
        };
        Response::JoinGroup(JoinGroupResponse {
            generation_id: self.generation_id,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            member_id: member_id.clone(),
            members,
            ..Default::default()
        })
    }
}
