//! Validates classic protocol requests and routes them to their group.

use protocol::{
    ErrorCode, GroupId,
    api::{
        heartbeat::{HeartbeatRequest, HeartbeatResponse},
        join_group::JoinGroupRequest,
        leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse},
        sync_group::SyncGroupRequest,
    },
};

use super::Groups;
use crate::{
    ClientContext, Effects, Now, RequestId, Response,
    classic_group::{ClassicGroup, PendingChange, join_error, sync_error},
    effects::EffectsBuilder,
    group::Group,
};

impl Groups {
    /// JoinGroup. The response may wait until all members have joined.
    pub fn join_group(
        &mut self,
        request_id: RequestId,
        context: &ClientContext,
        mut request: JoinGroupRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Err(error) = self.check_join(&request) {
            effects.respond(request_id, join_error(request.member_id, error));
            return effects.build();
        }
        if context.api_version == 0 {
            request.rebalance_timeout_ms = request.session_timeout_ms;
        }
        let group_id = request.group_id.clone();
        if let Some(Group::Consumer(group)) = self.groups.get_mut(&group_id)
            && !group.is_empty()
        {
            match group.join(
                context,
                &request,
                &*self.topics,
                &effects.config,
                now,
                &mut effects.events,
            ) {
                Ok((records, response)) => {
                    records.into_iter().for_each(|record| effects.append(record));
                    effects.respond_when_committed(request_id, Response::JoinGroup(response));
                }
                Err(response) => effects.respond(request_id, Response::JoinGroup(response)),
            }
            self.reschedule(&group_id);
            return effects.build();
        }
        let (mut group, replaced) = match self.groups.remove(&group_id) {
            Some(Group::Classic(group)) => (group, None),
            Some(Group::Consumer(empty)) => {
                let group = ClassicGroup::replacing(empty.epoch(), group_id.clone(), now.timestamp);
                (group, Some(Some(Group::Consumer(empty))))
            }
            Some(Group::Streams(empty)) => {
                let group = ClassicGroup::replacing(empty.epoch(), group_id.clone(), now.timestamp);
                (group, Some(Some(Group::Streams(empty))))
            }
            Some(Group::Share(_)) => unreachable!("check_join refuses the id of a share group"),
            None => (ClassicGroup::new(group_id.clone(), now.timestamp), Some(None)),
        };
        let created = replaced.map(|before| (before, group.to_record()));
        group.join(request_id, context, request, &mut effects);
        self.groups.insert(group_id.clone(), Group::Classic(group));
        if let Some((before, record)) = created {
            let tombstones = before.iter().flat_map(Group::tombstones);
            tombstones.for_each(|record| effects.append(record));
            let change = PendingChange::Creation { before: before.map(Box::new) };
            effects.append_with_change(change, group_id.clone(), record);
        }
        self.reschedule(&group_id);
        effects.build()
    }

    fn check_join(&self, request: &JoinGroupRequest) -> Result<(), ErrorCode> {
        check_group_id(&request.group_id)?;
        let session_timeout = u128::try_from(request.session_timeout_ms).unwrap_or(0);
        if session_timeout < self.config.min_session_timeout.as_millis()
            || session_timeout > self.config.max_session_timeout.as_millis()
        {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        let is_new_member = request.member_id.as_str().is_empty();
        match self.groups.get(&request.group_id) {
            Some(Group::Consumer(group)) if !group.is_empty() => Ok(()),
            Some(Group::Share(_)) => Err(ErrorCode::InconsistentGroupProtocol),
            Some(Group::Streams(group)) if !group.is_empty() => {
                Err(ErrorCode::InconsistentGroupProtocol)
            }
            Some(Group::Consumer(_) | Group::Streams(_)) | None if !is_new_member => {
                Err(ErrorCode::UnknownMemberId)
            }
            _ => Ok(()),
        }
    }

    /// SyncGroup. The response waits until the leader's assignment is committed.
    pub fn sync_group(
        &mut self,
        request_id: RequestId,
        request: SyncGroupRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        let group_id = request.group_id.clone();
        match (check_group_id(&group_id), self.groups.get_mut(&group_id)) {
            (Err(error), _) => effects.respond(request_id, sync_error(error)),
            (Ok(()), Some(Group::Classic(group))) => {
                group.sync(request_id, request, &mut effects);
                self.reschedule(&group_id);
            }
            (Ok(()), Some(Group::Consumer(group))) => {
                match group.sync(&request, &*self.topics, &effects.config, now) {
                    Ok(response) => {
                        effects.respond_when_committed(request_id, Response::SyncGroup(response));
                    }
                    Err(error) => effects.respond(request_id, sync_error(error)),
                }
                self.reschedule(&group_id);
            }
            (Ok(()), Some(Group::Share(_) | Group::Streams(_)) | None) => {
                effects.respond(request_id, sync_error(ErrorCode::UnknownMemberId))
            }
        }
        effects.build()
    }

    /// Heartbeat.
    pub fn heartbeat(&mut self, request: &HeartbeatRequest, now: Now) -> HeartbeatResponse {
        let effects = EffectsBuilder::new(now, self.config);
        let result = check_group_id(&request.group_id).and_then(|()| {
            match self.groups.get_mut(&request.group_id) {
                Some(Group::Classic(group)) => group.heartbeat(request, &effects),
                Some(Group::Consumer(group)) => {
                    group.classic_heartbeat(request, &*self.topics, &effects.config, now)
                }
                Some(Group::Share(_) | Group::Streams(_)) | None => Err(ErrorCode::UnknownMemberId),
            }
        });
        let error_code = result.err().unwrap_or_default();
        if error_code == ErrorCode::RebalanceInProgress && !self.is_classic(&request.group_id) {
            // The member now has a rejoin deadline.
            self.reschedule(&request.group_id);
        }
        HeartbeatResponse { error_code, ..Default::default() }
    }

    /// LeaveGroup. Starts a rebalance of the remaining members immediately.
    pub fn leave_group(
        &mut self,
        request_id: RequestId,
        api_version: i16,
        request: LeaveGroupRequest,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        if let Err(error_code) = check_group_id(&request.group_id) {
            let response = LeaveGroupResponse { error_code, ..Default::default() };
            effects.respond(request_id, Response::LeaveGroup(response));
            return effects.build();
        }
        let LeaveGroupRequest { group_id, member_id, mut members } = request;
        if api_version < 3 {
            members = vec![MemberIdentity { member_id, ..Default::default() }];
        }
        let members = match self.groups.get_mut(&group_id) {
            Some(Group::Classic(group)) => {
                let members = group.leave(members, &mut effects);
                self.reschedule(&group_id);
                members
            }
            Some(Group::Consumer(group)) => {
                let (records, members) = group.leave_classic(
                    members,
                    &*self.topics,
                    &effects.config,
                    now,
                    &mut effects.events,
                );
                records.into_iter().for_each(|record| effects.append(record));
                members
            }
            Some(Group::Share(_) | Group::Streams(_)) | None => {
                members.into_iter().map(unknown_member_response).collect()
            }
        };
        // Before version 3 the single member's error is the top-level error.
        let response = match members.first() {
            Some(only) if api_version < 3 => {
                LeaveGroupResponse { error_code: only.error_code, ..Default::default() }
            }
            _ => LeaveGroupResponse { members, ..Default::default() },
        };
        effects.respond_when_committed(request_id, Response::LeaveGroup(response));
        effects.build()
    }
}

fn unknown_member_response(member: MemberIdentity) -> MemberResponse {
    MemberResponse {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code: ErrorCode::UnknownMemberId,
    }
}

/// Rejects the empty group id. For compatibility, offsets may still be committed under it.
pub(super) fn check_group_id(group_id: &GroupId) -> Result<(), ErrorCode> {
    if group_id.as_str().is_empty() { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
}
