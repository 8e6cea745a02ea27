//! Builds the JoinGroup, SyncGroup and LeaveGroup requests of the classic protocol.

use protocol::api::{join_group::JoinGroupRequestProtocol, leave_group::MemberIdentity};

use super::*;
use crate::{
    assignor::{Assignor, Member},
    group::{
        consumer_protocol::{self, PROTOCOL_TYPE},
        leader,
    },
};

impl Classic {
    pub(super) fn join(&mut self, state: &mut MemberState, reason: &str) -> JoinGroupRequest {
        self.joined_topics.clone_from(&state.topics);
        // Forget unclaimed partitions and their offsets: another member may consume them meanwhile.
        state.owned =
            state.owned.iter().filter(|at| self.may_consume(state, at)).cloned().collect();
        state.start_offsets.retain(|partition, _| state.owned.contains(partition));
        let protocol = |assignor: &Arc<dyn Assignor>| JoinGroupRequestProtocol {
            name: assignor.name().to_owned(),
            metadata: consumer_protocol::encode_subscription(&Member {
                topics: state.topics.clone(),
                instance_id: None,
                owned: state.owned.clone(),
                generation: self.last_assignment.generation,
                user_data: assignor.user_data(&self.last_assignment),
            }),
        };
        JoinGroupRequest {
            group_id: state.metadata.group_id.clone(),
            session_timeout_ms: millis(state.options.session_timeout),
            rebalance_timeout_ms: millis(state.options.max_poll_interval),
            member_id: state.metadata.member_id.clone(),
            group_instance_id: state.metadata.instance_id.clone(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocols: state.options.assignors.iter().map(protocol).collect(),
            reason: Some(reason.to_owned()),
        }
    }

    pub(super) fn sync(
        &self,
        state: &MemberState,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> SyncGroupRequest {
        SyncGroupRequest {
            group_id: state.metadata.group_id.clone(),
            generation_id: state.metadata.generation_id,
            member_id: state.metadata.member_id.clone(),
            group_instance_id: state.metadata.instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(self.assignor.clone()),
            assignments,
        }
    }

    /// Leaves the group. A static member sends no LeaveGroup, so that it keeps its assignment
    /// across a restart, until the session timeout (KIP-345).
    pub(in super::super) fn leave(&mut self, state: &mut MemberState, reason: &str) -> Step {
        self.reset_membership(state);
        let member_id = std::mem::take(&mut state.metadata.member_id);
        if state.metadata.instance_id.is_some() || member_id == MemberId::default() {
            return Step::Wait(None);
        }
        Step::Leave(LeaveRequest::Classic(LeaveGroupRequest {
            group_id: state.metadata.group_id.clone(),
            member_id: member_id.clone(),
            members: vec![MemberIdentity {
                member_id,
                group_instance_id: None,
                reason: Some(reason.to_owned()),
            }],
        }))
    }

    /// The topics whose metadata is needed next, or `None` for all topics.
    pub(super) fn topics_to_look_up(&self, state: &MemberState) -> Option<BTreeSet<TopicName>> {
        if let Subscription::Matching(_) = state.subscription {
            return None;
        }
        match &self.stage {
            Stage::Assigning { members, .. } => Some(leader::topics(members)),
            _ => self.assignment_metadata.as_ref().map(|used| used.topics.clone()),
        }
    }
}
