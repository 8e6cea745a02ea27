//! DescribeGroups and ListGroups entries of a classic group.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, MemberId, TopicName,
    api::{
        describe_groups::{DescribedGroup, DescribedGroupMember},
        list_groups::ListedGroup,
    },
};

use super::{ClassicGroup, Member, rebalance::State};

impl ClassicGroup {
    fn state_name(&self) -> &'static str {
        match self.state {
            State::Empty => "Empty",
            State::PreparingRebalance { .. } => "PreparingRebalance",
            State::CompletingRebalance { .. } => "CompletingRebalance",
            State::Stable => "Stable",
        }
    }

    /// The group's ListGroups entry.
    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id.clone(),
            protocol_type: self.protocol_type.as_deref().unwrap_or_default().into(),
            group_state: self.state_name().into(),
            group_type: "classic".into(),
        }
    }

    /// The group's DescribeGroups entry.
    pub(crate) fn describe(&self) -> DescribedGroup {
        // The protocol is undecided during a rebalance.
        let protocol_name = self.protocol_name.as_deref().filter(|_| self.state == State::Stable);
        let describe = |(member_id, member): (&MemberId, &Member)| DescribedGroupMember {
            member_id: member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            member_metadata: member.metadata(protocol_name),
            member_assignment: member.assignment.clone(),
        };
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state_name().to_owned(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol_data: protocol_name.unwrap_or_default().to_owned(),
            members: self.members.iter().map(describe).collect(),
            ..Default::default()
        }
    }

    /// See [`Group::check_offset_delete`](crate::group::Group::check_offset_delete).
    pub(crate) fn check_offset_delete(&self) -> Result<Option<BTreeSet<TopicName>>, ErrorCode> {
        match self.protocol_type.as_deref() {
            _ if self.is_empty() => Ok(Some(BTreeSet::new())),
            Some("consumer") => Ok(self.subscribed_topics()),
            _ => Err(ErrorCode::NonEmptyGroup),
        }
    }
}
