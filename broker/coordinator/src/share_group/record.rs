//! A share group's records, in Kafka's formats, and their replay.

use std::time::Duration;

use protocol::{
    GroupEpoch, GroupId, MemberId,
    group_record::{
        CoordinatorRecord, MEMBER_STABLE, ShareGroupCurrentMemberAssignmentKey,
        ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataKey,
        ShareGroupMemberMetadataValue, ShareGroupMetadataKey, ShareGroupMetadataValue,
        ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue,
        ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
        ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue,
    },
};

use super::{Member, ShareGroup, state_partitions::StatePartitions, subscription_of};
use crate::{
    GroupConfig,
    consumer_group::assignment::{Assignment, from_record, to_record},
};

/// The id of the share group that a record belongs to, if any.
pub(crate) fn share_group_of(record: &CoordinatorRecord) -> Option<&GroupId> {
    match record {
        CoordinatorRecord::ShareGroupMemberMetadata(key, _) => Some(&key.group_id),
        CoordinatorRecord::ShareGroupMetadata(key, _) => Some(&key.group_id),
        CoordinatorRecord::ShareGroupTargetAssignmentMetadata(key, _) => Some(&key.group_id),
        CoordinatorRecord::ShareGroupTargetAssignmentMember(key, _) => Some(&key.group_id),
        CoordinatorRecord::ShareGroupCurrentMemberAssignment(key, _) => Some(&key.group_id),
        CoordinatorRecord::ShareGroupStatePartitionMetadata(key, _) => Some(&key.group_id),
        _ => None,
    }
}

impl ShareGroup {
    /// Applies a record written at `now`. The latest record of each key is enough, in any order.
    pub(crate) fn replay(
        &mut self,
        record: &CoordinatorRecord,
        now: Duration,
        config: &GroupConfig,
    ) {
        match record {
            CoordinatorRecord::ShareGroupMetadata(_, Some(value)) => {
                (self.epoch, self.metadata_hash) = (value.epoch, value.metadata_hash);
            }
            CoordinatorRecord::ShareGroupTargetAssignmentMetadata(_, Some(value)) => {
                (self.assignment_epoch, self.assigned_at) = (value.assignment_epoch, Some(now));
            }
            CoordinatorRecord::ShareGroupMemberMetadata(key, Some(value)) => {
                self.index_subscription(&key.member_id, Some(value));
                self.members.upsert(&key.member_id, |member| {
                    member.metadata = value.clone();
                    member.session_deadline = now + config.share.session_timeout;
                });
            }
            CoordinatorRecord::ShareGroupMemberMetadata(key, None) => {
                self.index_subscription(&key.member_id, None);
                self.members.remove(&key.member_id);
            }
            CoordinatorRecord::ShareGroupTargetAssignmentMember(key, Some(value)) => {
                self.members.upsert(&key.member_id, |member| {
                    member.target = from_record(&value.topic_partitions);
                });
            }
            CoordinatorRecord::ShareGroupCurrentMemberAssignment(key, Some(value)) => {
                self.members.upsert(&key.member_id, |member| {
                    (member.epoch, member.previous_epoch) =
                        (value.member_epoch, value.previous_member_epoch);
                    member.assigned = from_record(&value.assigned_partitions);
                });
            }
            CoordinatorRecord::ShareGroupStatePartitionMetadata(_, Some(value)) => {
                let before =
                    std::mem::replace(&mut self.partitions, StatePartitions::from_record(value));
                let is_new = |(at, change)| before.entries.get(&at) != Some(&Some(change));
                if self.partitions.changes().any(is_new) {
                    self.state_check_at = Some(now);
                }
                self.assignable = None;
            }
            _ => {}
        }
    }

    /// Updates the subscriptions, before a member's metadata is replaced or removed.
    fn index_subscription(
        &mut self,
        member_id: &MemberId,
        metadata: Option<&ShareGroupMemberMetadataValue>,
    ) {
        let before = self.members.get(member_id).map(|member| subscription_of(&member.metadata));
        if self.subscriptions.replace(member_id, before, metadata.map(subscription_of)) {
            self.assignable = None;
        }
    }

    pub(super) fn epoch_record(&self, epoch: GroupEpoch, metadata_hash: i64) -> CoordinatorRecord {
        let key = ShareGroupMetadataKey { group_id: self.id.clone() };
        CoordinatorRecord::ShareGroupMetadata(
            key,
            Some(ShareGroupMetadataValue { epoch, metadata_hash }),
        )
    }

    pub(super) fn assignment_epoch_record(
        &self,
        assignment_epoch: GroupEpoch,
    ) -> CoordinatorRecord {
        let key = ShareGroupTargetAssignmentMetadataKey { group_id: self.id.clone() };
        let value = ShareGroupTargetAssignmentMetadataValue { assignment_epoch };
        CoordinatorRecord::ShareGroupTargetAssignmentMetadata(key, Some(value))
    }

    pub(super) fn partitions_record(
        &self,
        value: Option<ShareGroupStatePartitionMetadataValue>,
    ) -> CoordinatorRecord {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.id.clone() };
        CoordinatorRecord::ShareGroupStatePartitionMetadata(key, value)
    }

    pub(super) fn metadata_record(
        &self,
        member_id: &MemberId,
        value: Option<ShareGroupMemberMetadataValue>,
    ) -> CoordinatorRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        CoordinatorRecord::ShareGroupMemberMetadata(
            ShareGroupMemberMetadataKey { group_id, member_id },
            value,
        )
    }

    pub(super) fn target_record(
        &self,
        member_id: &MemberId,
        target: Option<&Assignment>,
    ) -> CoordinatorRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let key = ShareGroupTargetAssignmentMemberKey { group_id, member_id };
        let value =
            |target| ShareGroupTargetAssignmentMemberValue { topic_partitions: to_record(target) };
        CoordinatorRecord::ShareGroupTargetAssignmentMember(key, target.map(value))
    }

    pub(super) fn current_assignment_record(
        &self,
        member_id: &MemberId,
        member: Option<&Member>,
    ) -> CoordinatorRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let key = ShareGroupCurrentMemberAssignmentKey { group_id, member_id };
        let value = |member: &Member| ShareGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch,
            previous_member_epoch: member.previous_epoch,
            state: MEMBER_STABLE,
            assigned_partitions: to_record(&member.assigned),
        };
        CoordinatorRecord::ShareGroupCurrentMemberAssignment(key, member.map(value))
    }

    pub(super) fn member_tombstones(&self, member_id: &MemberId) -> [CoordinatorRecord; 3] {
        [
            self.current_assignment_record(member_id, None),
            self.target_record(member_id, None),
            self.metadata_record(member_id, None),
        ]
    }

    /// The records that delete an empty group without state.
    pub(crate) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        let group_id = || self.id.clone();
        let assignment = ShareGroupTargetAssignmentMetadataKey { group_id: group_id() };
        vec![
            self.partitions_record(None),
            CoordinatorRecord::ShareGroupTargetAssignmentMetadata(assignment, None),
            CoordinatorRecord::ShareGroupMetadata(
                ShareGroupMetadataKey { group_id: group_id() },
                None,
            ),
        ]
    }
}
