//! LeaveGroup: removes members without waiting for their sessions to expire.

use protocol::{
    ErrorCode, MemberId,
    api::leave_group::{MemberIdentity, MemberResponse},
};

use super::{ClassicGroup, Member};
use crate::{Cause, GroupEvent, effects::EffectsBuilder};

impl ClassicGroup {
    /// Removes members, and starts a rebalance if any was in the group.
    pub(crate) fn leave(
        &mut self,
        members: Vec<MemberIdentity>,
        effects: &mut EffectsBuilder,
    ) -> Vec<MemberResponse> {
        let mut first_cause = None;
        let mut responses = Vec::with_capacity(members.len());
        for member in members {
            let result = self.check_leave(&member).map(|member_id| {
                let cause =
                    Cause::of(&member_id, Cause::LEFT).with_client_reason(member.reason.as_deref());
                self.remove(&member_id, &cause, effects);
                first_cause.get_or_insert(cause);
            });
            responses.push(MemberResponse {
                member_id: member.member_id,
                group_instance_id: member.group_instance_id,
                error_code: result.err().unwrap_or_default(),
            });
        }
        if let Some(cause) = first_cause.filter(|_| !self.is_empty()) {
            self.rebalance(cause, effects);
        }
        responses
    }

    /// Resolves the leaving member's id. Admin clients may give only the `group.instance.id`.
    fn check_leave(&self, member: &MemberIdentity) -> Result<MemberId, ErrorCode> {
        let MemberIdentity { member_id, group_instance_id, .. } = member;
        if member_id.as_str().is_empty() {
            let instance = group_instance_id.as_ref();
            let current = instance.and_then(|instance| self.members.static_member(instance));
            return current.cloned().ok_or(ErrorCode::UnknownMemberId);
        }
        if !self.pending_members.contains_key(member_id) {
            self.check_member(member_id, group_instance_id.as_ref())?;
        }
        Ok(member_id.clone())
    }

    /// Removes a member or a pending member. Its pending request, if any, gets UNKNOWN_MEMBER_ID.
    pub(super) fn remove(
        &mut self,
        member_id: &MemberId,
        cause: &Cause,
        effects: &mut EffectsBuilder,
    ) {
        self.pending_members.remove(member_id);
        if let Some(mut member) = self.take_member(member_id) {
            member.fail_pending_request(MemberId::default(), ErrorCode::UnknownMemberId, effects);
            effects
                .events
                .push(GroupEvent::MemberRemoved { group: self.id.clone(), cause: cause.clone() });
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    /// Removes the members that match `predicate`, and returns the cause for the first.
    pub(super) fn remove_members_if(
        &mut self,
        predicate: impl Fn(&Member) -> bool,
        reason: &'static str,
        effects: &mut EffectsBuilder,
    ) -> Option<Cause> {
        let members = self.members.iter().filter(|(_, member)| predicate(member));
        let member_ids: Vec<MemberId> = members.map(|(member_id, _)| member_id.clone()).collect();
        self.remove_members(&member_ids, reason, effects)
    }

    /// Removes members, and returns the cause for the first.
    pub(super) fn remove_members(
        &mut self,
        member_ids: &[MemberId],
        reason: &'static str,
        effects: &mut EffectsBuilder,
    ) -> Option<Cause> {
        for member_id in member_ids {
            self.remove(member_id, &Cause::of(member_id, reason), effects);
        }
        member_ids.first().map(|member_id| Cause::of(member_id, reason))
    }
}
