//! DescribeGroups: classic groups and their members.

use protocol::{ErrorCode, GroupId, api::describe_groups::DescribedGroup};

use super::Groups;
use crate::group::Group;

impl Groups {
    /// DescribeGroups for one group. The caller fills in the authorized operations.
    #[must_use]
    pub fn describe_group(&self, api_version: i16, group_id: &GroupId) -> DescribedGroup {
        if let Some(Group::Classic(group)) = self.groups.get(group_id) {
            return group.describe();
        }
        let dead = DescribedGroup {
            group_id: group_id.clone(),
            group_state: "Dead".to_owned(),
            ..Default::default()
        };
        // KIP-1043: before version 6 a missing group is reported as Dead, without an error.
        if api_version < 6 {
            return dead;
        }
        let error_message = Some(match self.groups.get(group_id) {
            Some(_) => format!("Group {group_id} is not a classic group."),
            None => format!("Group {group_id} not found."),
        });
        DescribedGroup { error_code: ErrorCode::GroupIdNotFound, error_message, ..dead }
    }
}
