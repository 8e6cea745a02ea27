//! Conversion between a classic group and Kafka's GroupMetadata record.

use std::time::Duration;

use bytes::Bytes;
use protocol::{
    GroupId, MemberId,
    api::join_group::JoinGroupRequestProtocol,
    group_record::{CoordinatorRecord, GroupMetadataKey, GroupMetadataValue, MemberMetadata},
};

use super::{ClassicGroup, Member, rebalance::State};
use crate::effects::EffectsBuilder;

impl ClassicGroup {
    /// The record of the group's current state.
    pub(crate) fn to_record(&self) -> CoordinatorRecord {
        let key = GroupMetadataKey { group: self.id.clone() };
        CoordinatorRecord::GroupMetadata(key, Some(self.to_value()))
    }

    fn to_value(&self) -> GroupMetadataValue {
        let to_metadata = |(member_id, member): (&MemberId, &Member)| MemberMetadata {
            member_id: member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata(self.protocol_name.as_deref()),
            assignment: member.assignment.clone(),
        };
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation_id,
            protocol: self.protocol_name.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: self.state_since,
            members: self.members.iter().map(to_metadata).collect(),
        }
    }

    /// The group's state for an upgrade to a consumer group. `None` while an assignment is
    /// uncommitted, since partition ownership is then unknown.
    pub(crate) fn to_upgrade(&self) -> Option<GroupMetadataValue> {
        if let State::CompletingRebalance { assigned_by: Some(_) } = self.state {
            return None;
        }
        // During a rebalance, use the next protocol: members that lack the previous one may have
        // joined.
        let protocol_name = match self.state {
            State::PreparingRebalance { .. } => self.select_protocol(),
            _ => self.protocol_name.clone().or_else(|| self.select_protocol()),
        };
        let mut group = Self { protocol_name, ..self.clone() };
        // A rejoining member's subscription lists the partitions that it still owns.
        group.members.update_all(|_, member| {
            if member.is_joining() {
                member.assignment = Bytes::new();
            }
        });
        Some(group.to_value())
    }

    /// The classic group that results from a downgrade. Its members must rejoin; none has a pending
    /// request.
    pub(crate) fn downgraded(
        id: GroupId,
        value: &GroupMetadataValue,
        effects: &mut EffectsBuilder,
    ) -> Self {
        let mut group = Self::from_record(id, value);
        group.on_loaded(effects);
        group
    }

    /// The record that deletes the group.
    pub(crate) fn tombstone(&self) -> CoordinatorRecord {
        CoordinatorRecord::GroupMetadata(GroupMetadataKey { group: self.id.clone() }, None)
    }

    /// Restores a group from its record. Sessions start in `on_loaded`.
    pub(crate) fn from_record(id: GroupId, value: &GroupMetadataValue) -> Self {
        let to_member = |metadata: &MemberMetadata| {
            let member = Member {
                group_instance_id: metadata.group_instance_id.clone(),
                client_id: metadata.client_id.clone(),
                client_host: metadata.client_host.clone(),
                rebalance_timeout_ms: match metadata.rebalance_timeout {
                    -1 => metadata.session_timeout,
                    timeout => timeout,
                },
                session_timeout_ms: metadata.session_timeout,
                protocols: vec![JoinGroupRequestProtocol {
                    name: value.protocol.clone().unwrap_or_default(),
                    metadata: metadata.subscription.clone(),
                }],
                assignment: metadata.assignment.clone(),
                session_deadline: Duration::ZERO,
                is_new: false,
                has_synced: true,
                pending_request: None,
            };
            (metadata.member_id.clone(), member)
        };

        let mut group = Self {
            state: if value.members.is_empty() { State::Empty } else { State::Stable },
            generation_id: value.generation,
            protocol_type: Some(value.protocol_type.clone()).filter(|name| !name.is_empty()),
            protocol_name: value.protocol.clone(),
            leader: value.leader.clone(),
            ..Self::new(id, value.current_state_timestamp)
        };
        for (member_id, member) in value.members.iter().map(to_member) {
            group.insert_member(member_id, member);
        }
        group
    }
}
