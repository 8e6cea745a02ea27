//! SyncGroup: the leader submits the assignment, and each member receives its share.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{
    ErrorCode, MemberId,
    api::sync_group::{SyncGroupRequest, SyncGroupResponse},
};

use super::{
    ClassicGroup, Member, PendingChange,
    member::{PendingRequest, sync_error},
    rebalance::State,
};
use crate::{RequestId, Response, effects::EffectsBuilder};

impl ClassicGroup {
    /// Responds with the member's assignment as soon as it is committed.
    pub(crate) fn sync(
        &mut self,
        request_id: RequestId,
        request: SyncGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        if let Err(error) = self.check_sync(&request) {
            return effects.respond(request_id, sync_error(error));
        }
        match self.state {
            State::Stable => {
                self.members.update(&request.member_id, |member| member.has_synced = true);
                effects.respond(request_id, self.sync_response(&self.members[&request.member_id]));
            }
            State::CompletingRebalance { assigned_by } => {
                self.members.update(&request.member_id, |member| {
                    member.has_synced = true;
                    member.park_request(PendingRequest::Sync(request_id), effects);
                });
                // A generation has one assignment, so ignore a second one from a retrying leader.
                if self.is_leader(&request.member_id) && assigned_by.is_none() {
                    self.append_assignment(request_id, request, effects);
                }
            }
            _ => effects.respond(request_id, sync_error(ErrorCode::RebalanceInProgress)),
        }
    }

    fn check_sync(&self, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.check_member(&request.member_id, request.group_instance_id.as_ref())?;
        if request.generation_id != self.generation_id {
            return Err(ErrorCode::IllegalGeneration);
        }
        // KIP-559: the request's protocol type and name must match the group's.
        let differs = |requested: &Option<String>, current: &Option<String>| {
            requested.is_some() && current.is_some() && requested != current
        };
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol_name)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    /// Appends the leader's assignment. Members receive it only after it is committed.
    fn append_assignment(
        &mut self,
        request_id: RequestId,
        request: SyncGroupRequest,
        effects: &mut EffectsBuilder,
    ) {
        let mut assignments: BTreeMap<MemberId, Bytes> = request
            .assignments
            .into_iter()
            .map(|entry| (entry.member_id, entry.assignment))
            .collect();
        self.members.update_all(|member_id, member| {
            // Copy the assignment, so that it doesn't keep the whole request buffer alive.
            let assignment = assignments.remove(member_id).unwrap_or_default();
            member.assignment = Bytes::copy_from_slice(&assignment);
        });
        self.state = State::CompletingRebalance { assigned_by: Some(request_id) };
        effects.append_with_change(
            PendingChange::Assignment { request_id },
            self.id.clone(),
            self.to_record(),
        );
    }

    /// The SyncGroup response with a member's assignment.
    fn sync_response(&self, member: &Member) -> Response {
        Response::SyncGroup(SyncGroupResponse {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            assignment: member.assignment.clone(),
            ..Default::default()
        })
    }

    /// Sends the committed assignment to the waiting members.
    pub(super) fn propagate_assignment(&mut self, effects: &mut EffectsBuilder) {
        for member in self.members.values() {
            if let Some(PendingRequest::Sync(request_id)) = member.pending_request {
                effects.respond(request_id, self.sync_response(member));
            }
        }
        self.clear_pending_syncs(effects);
        self.transition_to(State::Stable, effects);
    }

    /// Discards the generation's assignment and fails the pending SyncGroup requests.
    pub(super) fn reset_assignment(&mut self, error: ErrorCode, effects: &mut EffectsBuilder) {
        self.members.update_all(|_, member| {
            member.assignment = Bytes::new();
            if let Some(PendingRequest::Sync(request_id)) = member.pending_request {
                effects.respond(request_id, sync_error(error));
            }
        });
        self.clear_pending_syncs(effects);
    }

    fn clear_pending_syncs(&mut self, effects: &EffectsBuilder) {
        self.members.update_all(|_, member| {
            if let Some(PendingRequest::Sync(_)) = member.pending_request {
                member.pending_request = None;
                member.renew_session(effects.now.elapsed);
            }
        });
    }
}
