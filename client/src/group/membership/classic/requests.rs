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
    pub(super) fn join(&mut self, place: &mut Place, reason: &str) -> JoinGroupRequest {
        self.joined_for.clone_from(&place.topics);
        // Forget unclaimed partitions and their offsets: another member may consume them meanwhile.
        place.owned = place.owned.iter().filter(|at| self.may_read(place, at)).cloned().collect();
        place.beginnings.retain(|partition, _| place.owned.contains(partition));
        let protocol = |assignor: &Arc<dyn Assignor>| JoinGroupRequestProtocol {
            name: assignor.name().to_owned(),
            metadata: consumer_protocol::subscription(&Member {
                topics: place.topics.clone(),
                instance_id: None,
                owned: place.owned.clone(),
                generation: self.last.generation,
                user_data: assignor.user_data(&self.last),
            }),
        };
        JoinGroupRequest {
            group_id: place.metadata.group_id.clone(),
            session_timeout_ms: millis(place.options.session_timeout),
            rebalance_timeout_ms: millis(place.options.max_poll_interval),
            member_id: place.metadata.member_id.clone(),
            group_instance_id: place.metadata.instance_id.clone(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocols: place.options.assignors.iter().map(protocol).collect(),
            reason: Some(reason.to_owned()),
        }
    }

    pub(super) fn sync(
        &self,
        place: &Place,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> SyncGroupRequest {
        SyncGroupRequest {
            group_id: place.metadata.group_id.clone(),
            generation_id: place.metadata.generation_id,
            member_id: place.metadata.member_id.clone(),
            group_instance_id: place.metadata.instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(self.assignor.clone()),
            assignments,
        }
    }

    /// Leaves the group. A static member sends no LeaveGroup, so that it keeps its assignment
    /// across a restart, until the session timeout (KIP-345).
    pub(in super::super) fn leave(&mut self, place: &mut Place, reason: &str) -> Step {
        self.lose(place);
        let member_id = std::mem::take(&mut place.metadata.member_id);
        if place.metadata.instance_id.is_some() || member_id == MemberId::default() {
            return Step::Wait(None);
        }
        Step::Leave(Farewell::Classic(LeaveGroupRequest {
            group_id: place.metadata.group_id.clone(),
            member_id: member_id.clone(),
            members: vec![MemberIdentity {
                member_id,
                group_instance_id: None,
                reason: Some(reason.to_owned()),
            }],
        }))
    }

    /// The topics whose metadata is needed next, or `None` for all topics.
    pub(super) fn topics_to_look_up(&self, place: &Place) -> Option<BTreeSet<TopicName>> {
        if let Subscription::Matching(_) = place.subscription {
            return None;
        }
        match &self.stage {
            Stage::Leading { members, .. } => Some(leader::topics(members)),
            _ => self.led.as_ref().map(|led| led.topics.clone()),
        }
    }
}
