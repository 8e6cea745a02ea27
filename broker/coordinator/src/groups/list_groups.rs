//! ListGroups: lists groups, filtered by state and type.

use protocol::api::list_groups::{ListGroupsRequest, ListedGroup};

use super::Groups;

impl Groups {
    /// ListGroups. The state and type filters are case-insensitive.
    pub fn list_groups(&self, request: &ListGroupsRequest) -> impl Iterator<Item = ListedGroup> {
        let is_wanted = |filter: &[String], name: &str| {
            filter.is_empty()
                || filter.iter().any(|wanted| wanted.trim().eq_ignore_ascii_case(name))
        };
        self.groups.values().map(|group| group.list()).filter(move |group| {
            is_wanted(&request.states_filter, &group.group_state)
                && is_wanted(&request.types_filter, &group.group_type)
        })
    }
}
