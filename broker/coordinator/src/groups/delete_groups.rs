//! DeleteGroups: deletes empty groups and all their offsets.

use protocol::{
    ErrorCode, GroupId,
    api::delete_groups::{DeletableGroupResult, DeleteGroupsResponse},
};

use super::Groups;
use crate::{
    CommittedOffsets, Effects, Now, Response, Ticket, committed_offsets::tombstone, effects::Turn,
};

impl Groups {
    /// DeleteGroups.
    pub fn delete_groups(
        &mut self,
        ticket: Ticket,
        group_ids: Vec<GroupId>,
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut turn = Turn::new(now, self.config);
        turn.may_be_divided();
        let mut response = DeleteGroupsResponse::default();
        let mut of_groups = Vec::new();
        for group_id in group_ids {
            let error_code = match self.groups.get(&group_id) {
                None => ErrorCode::GroupIdNotFound,
                Some(group) if !group.is_empty() => ErrorCode::NonEmptyGroup,
                Some(group) => {
                    for (partition, _) in offsets.of_group(&group_id) {
                        turn.append(tombstone(&group_id, partition));
                    }
                    of_groups.extend(group.tombstones());
                    ErrorCode::None
                }
            };
            response.results.push(DeletableGroupResult { group_id, error_code });
        }
        // Group tombstones go last, so that a partially written deletion can be retried.
        of_groups.into_iter().for_each(|record| turn.append(record));
        turn.answer_when_committed(ticket, Response::DeleteGroups(response));
        turn.into_effects()
    }
}
