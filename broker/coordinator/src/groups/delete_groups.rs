//! DeleteGroups: deletes empty groups and all their offsets, including pending and parked ones.

use protocol::{
    ErrorCode, GroupId,
    api::delete_groups::{DeletableGroupResult, DeleteGroupsResponse},
};

use super::Groups;
use crate::{
    CommittedOffsets, Effects, Now, RequestId, Response,
    committed_offsets::{only_pending, tombstone},
    effects::EffectsBuilder,
    group::Group,
};

impl Groups {
    /// DeleteGroups. A share group's state is deleted first. Until that is complete, the group gets
    /// COORDINATOR_LOAD_IN_PROGRESS, and the request must be repeated.
    pub fn delete_groups(
        &mut self,
        request_id: RequestId,
        group_ids: Vec<GroupId>,
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        effects.mark_divisible();

        let mut response = DeleteGroupsResponse::default();
        let mut group_tombstones = Vec::new();
        for group_id in group_ids {
            let error_code = match self.groups.get(&group_id) {
                None => ErrorCode::GroupIdNotFound,
                Some(group) if !group.is_empty() => ErrorCode::NonEmptyGroup,
                Some(Group::Share(group))
                    if self.would_be_restored(&group_id, group.mirrored_starts()) =>
                {
                    ErrorCode::PolicyViolation
                }
                Some(_)
                    if self.would_be_restored(
                        &group_id,
                        offsets.group_offsets(&group_id).map(|(_, it)| (it.topic_id, it.is_copied)),
                    ) =>
                {
                    ErrorCode::PolicyViolation
                }
                Some(Group::Share(group)) if group.has_state() => {
                    group.delete_state(|_| true, self.log_end_offset.0, &mut effects);
                    ErrorCode::CoordinatorLoadInProgress
                }
                Some(group) => {
                    for (partition, _) in offsets.group_offsets(&group_id) {
                        effects.append(tombstone(&group_id, partition));
                    }
                    for partition in only_pending(offsets, &group_id) {
                        effects.append(tombstone(&group_id, partition.clone()));
                    }
                    self.remove_parked_offsets(&group_id, offsets, &mut effects);
                    group_tombstones.extend(group.tombstones());
                    ErrorCode::None
                }
            };
            response.results.push(DeletableGroupResult {
                group_id,
                error_code,
                error_message: None,
            });
        }

        // Group tombstones go last, so that a partially written deletion can be retried.
        group_tombstones.into_iter().for_each(|record| effects.append(record));
        effects.respond_when_committed(request_id, Response::DeleteGroups(response));
        effects.build()
    }
}
