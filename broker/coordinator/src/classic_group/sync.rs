//! SyncGroup: the leader submits the assignment, and each member receives its share.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{
    ErrorCode, MemberId,
    api::sync_group::{SyncGroupRequest, SyncGroupResponse},
};

use super::{
    ClassicGroup, Member, Purpose,
    member::{Waiting, sync_error},
    rebalance::State,
};
use crate::{Response, Ticket, effects::Turn};

impl ClassicGroup {
    /// Responds with the member's assignment as soon as it is committed.
    pub(crate) fn sync(&mut self, ticket: Ticket, request: SyncGroupRequest, turn: &mut Turn) {
        if let Err(error) = self.check_sync(&request) {
            return turn.answer(ticket, sync_error(error));
        }
        let member = self.members.get_mut(&request.member_id).expect("the member was validated");
        match self.state {
            State::Stable => {
                member.has_synced = true;
                turn.answer(ticket, self.synced(&self.members[&request.member_id]));
            }
            State::CompletingRebalance { assigned_by } => {
                member.has_synced = true;
                member.wait(Waiting::Sync(ticket), turn);
                // A generation has one assignment, so ignore a second one from a retrying leader.
                if self.is_leader(&request.member_id) && assigned_by.is_none() {
                    self.assign(ticket, request, turn);
                }
            }
            _ => turn.answer(ticket, sync_error(ErrorCode::RebalanceInProgress)),
        }
    }

    fn check_sync(&self, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.check_member(&request.member_id, request.group_instance_id.as_ref())?;
        if request.generation_id != self.generation_id {
            return Err(ErrorCode::IllegalGeneration);
        }
        // KIP-559: the request's protocol type and name must match the group's.
        let differs = |theirs: &Option<String>, ours: &Option<String>| {
            theirs.is_some() && ours.is_some() && theirs != ours
        };
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol_name)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    /// Appends the leader's assignment. Members receive it only after it is committed.
    fn assign(&mut self, ticket: Ticket, request: SyncGroupRequest, turn: &mut Turn) {
        let mut assignments: BTreeMap<MemberId, Bytes> =
            request.assignments.into_iter().map(|part| (part.member_id, part.assignment)).collect();
        for (member_id, member) in &mut self.members {
            // Copy the assignment, so that it doesn't keep the whole request buffer alive.
            let assignment = assignments.remove(member_id).unwrap_or_default();
            member.assignment = Bytes::copy_from_slice(&assignment);
        }
        self.state = State::CompletingRebalance { assigned_by: Some(ticket) };
        turn.append_for(Purpose::Assignment { ticket }, self.id.clone(), self.to_record());
    }

    /// The SyncGroup response with a member's assignment.
    fn synced(&self, member: &Member) -> Response {
        Response::SyncGroup(SyncGroupResponse {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            assignment: member.assignment.clone(),
            ..Default::default()
        })
    }

    /// Sends the committed assignment to the waiting members.
    pub(super) fn hand_out(&mut self, turn: &mut Turn) {
        for member in self.members.values() {
            if let Some(Waiting::Sync(ticket)) = member.waiting {
                turn.answer(ticket, self.synced(member));
            }
        }
        self.end_wait_for_assignment(turn);
        self.enter(State::Stable, turn);
    }

    /// Discards the generation's assignment and fails the pending SyncGroup requests.
    pub(super) fn take_back_assignment(&mut self, error: ErrorCode, turn: &mut Turn) {
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
            if let Some(Waiting::Sync(ticket)) = member.waiting {
                turn.answer(ticket, sync_error(error));
            }
        }
        self.end_wait_for_assignment(turn);
    }

    fn end_wait_for_assignment(&mut self, turn: &Turn) {
        for member in self.members.values_mut() {
            if let Some(Waiting::Sync(_)) = member.waiting {
                member.waiting = None;
                member.touch(turn.now.elapsed);
            }
        }
    }
}
