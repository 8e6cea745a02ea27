//! LeaveGroup: removes members without waiting for their sessions to expire.

use protocol::{
    ErrorCode, MemberId,
    api::leave_group::{MemberIdentity, MemberResponse},
};

use super::{ClassicGroup, Member};
use crate::effects::EffectsBuilder;

impl ClassicGroup {
    /// Removes members, and starts a rebalance if any was in the group.
    pub(crate) fn leave(
        &mut self,
        members: Vec<MemberIdentity>,
        effects: &mut EffectsBuilder,
    ) -> Vec<MemberResponse> {
        let mut has_left = false;
        let mut responses = Vec::with_capacity(members.len());
        for member in members {
            let result =
                self.check_leave(&member).map(|member_id| self.remove(&member_id, effects));
            has_left |= result.is_ok();
            responses.push(MemberResponse {
                member_id: member.member_id,
                group_instance_id: member.group_instance_id,
                error_code: result.err().unwrap_or_default(),
            });
        }
        if has_left && !self.is_empty() {
            self.rebalance(effects);
        }
        responses
    }

    /// Resolves the leaving member's id. Admin clients may give only the `group.instance.id`.
    fn check_leave(&self, member: &MemberIdentity) -> Result<MemberId, ErrorCode> {
        let MemberIdentity { member_id, group_instance_id, .. } = member;
        if member_id.as_str().is_empty() {
            let instance = group_instance_id.as_ref();
            let current = instance.and_then(|instance| self.static_member(instance));
            return current.cloned().ok_or(ErrorCode::UnknownMemberId);
        }
        if !self.pending_members.contains_key(member_id) {
            self.check_member(member_id, group_instance_id.as_ref())?;
        }
        Ok(member_id.clone())
    }

    /// Removes a member or a pending member. Its pending request, if any, gets UNKNOWN_MEMBER_ID.
    pub(super) fn remove(&mut self, member_id: &MemberId, effects: &mut EffectsBuilder) {
        self.pending_members.remove(member_id);
        if let Some(mut member) = self.members.remove(member_id) {
            member.fail_pending_request(MemberId::default(), ErrorCode::UnknownMemberId, effects);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    /// Removes the members that match `predicate`, and returns whether there were any.
    pub(super) fn remove_members_if(
        &mut self,
        predicate: impl Fn(&Member) -> bool,
        effects: &mut EffectsBuilder,
    ) -> bool {
        let members = self.members.iter().filter(|(_, member)| predicate(member));
        let member_ids: Vec<MemberId> = members.map(|(member_id, _)| member_id.clone()).collect();
        for member_id in &member_ids {
            self.remove(member_id, effects);
        }
        !member_ids.is_empty()
    }
}
