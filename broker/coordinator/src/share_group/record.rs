//! A share group's records, in Kafka's formats, and their replay.

use std::time::Duration;

use protocol::{
    GroupEpoch, GroupId, MemberId,
    group_record::{
        GroupRecord, MEMBER_STABLE, ShareGroupCurrentMemberAssignmentKey,
        ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataKey,
        ShareGroupMemberMetadataValue, ShareGroupMetadataKey, ShareGroupMetadataValue,
        ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue,
        ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
        ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue,
    },
};

use super::{Member, ShareGroup, state_partitions::StatePartitions};
use crate::{
    GroupConfig,
    consumer_group::assignment::{Assignment, from_record, to_record},
};

/// The id of the share group that a record belongs to, if any.
pub(crate) fn share_group_of(record: &GroupRecord) -> Option<&GroupId> {
    match record {
        GroupRecord::ShareGroupMemberMetadata(key, _) => Some(&key.group_id),
        GroupRecord::ShareGroupMetadata(key, _) => Some(&key.group_id),
        GroupRecord::ShareGroupTargetAssignmentMetadata(key, _) => Some(&key.group_id),
        GroupRecord::ShareGroupTargetAssignmentMember(key, _) => Some(&key.group_id),
        GroupRecord::ShareGroupCurrentMemberAssignment(key, _) => Some(&key.group_id),
        GroupRecord::ShareGroupStatePartitionMetadata(key, _) => Some(&key.group_id),
        _ => None,
    }
}

impl ShareGroup {
    /// Applies a record written at `now`. The latest record of each key is enough, in any order.
    pub(crate) fn replay(&mut self, record: &GroupRecord, now: Duration, config: &GroupConfig) {
        match record {
            GroupRecord::ShareGroupMetadata(_, Some(value)) => {
                (self.epoch, self.metadata_hash) = (value.epoch, value.metadata_hash);
                self.known_topics_version = None;
            }
            GroupRecord::ShareGroupTargetAssignmentMetadata(_, Some(value)) => {
                (self.assignment_epoch, self.assigned_at) = (value.assignment_epoch, Some(now));
            }
            GroupRecord::ShareGroupMemberMetadata(key, Some(value)) => {
                let member = self.members.entry(key.member_id.clone()).or_default();
                member.metadata = value.clone();
                member.session_deadline = now + config.share.session_timeout;
            }
            GroupRecord::ShareGroupMemberMetadata(key, None) => {
                self.members.remove(&key.member_id);
            }
            GroupRecord::ShareGroupTargetAssignmentMember(key, Some(value)) => {
                let member = self.members.entry(key.member_id.clone()).or_default();
                member.target = from_record(&value.topic_partitions);
            }
            GroupRecord::ShareGroupCurrentMemberAssignment(key, Some(value)) => {
                let member = self.members.entry(key.member_id.clone()).or_default();
                (member.epoch, member.previous_epoch) =
                    (value.member_epoch, value.previous_member_epoch);
                member.assigned = from_record(&value.assigned_partitions);
            }
            GroupRecord::ShareGroupStatePartitionMetadata(_, Some(value)) => {
                let before =
                    std::mem::replace(&mut self.partitions, StatePartitions::from_record(value));
                let is_new = |(at, change)| before.entries.get(&at) != Some(&Some(change));
                if self.partitions.changes().any(is_new) {
                    self.state_check_at = Some(now);
                }
                self.known_topics_version = None;
            }
            _ => {}
        }
    }

    pub(super) fn epoch_record(&self, epoch: GroupEpoch, metadata_hash: i64) -> GroupRecord {
        let key = ShareGroupMetadataKey { group_id: self.id.clone() };
        GroupRecord::ShareGroupMetadata(key, Some(ShareGroupMetadataValue { epoch, metadata_hash }))
    }

    pub(super) fn assignment_epoch_record(&self, assignment_epoch: GroupEpoch) -> GroupRecord {
        let key = ShareGroupTargetAssignmentMetadataKey { group_id: self.id.clone() };
        let value = ShareGroupTargetAssignmentMetadataValue { assignment_epoch };
        GroupRecord::ShareGroupTargetAssignmentMetadata(key, Some(value))
    }

    pub(super) fn partitions_record(
        &self,
        value: Option<ShareGroupStatePartitionMetadataValue>,
    ) -> GroupRecord {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.id.clone() };
        GroupRecord::ShareGroupStatePartitionMetadata(key, value)
    }

    pub(super) fn metadata_record(
        &self,
        member_id: &MemberId,
        value: Option<ShareGroupMemberMetadataValue>,
    ) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        GroupRecord::ShareGroupMemberMetadata(
            ShareGroupMemberMetadataKey { group_id, member_id },
            value,
        )
    }

    pub(super) fn target_record(
        &self,
        member_id: &MemberId,
        target: Option<&Assignment>,
    ) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let key = ShareGroupTargetAssignmentMemberKey { group_id, member_id };
        let value =
            |target| ShareGroupTargetAssignmentMemberValue { topic_partitions: to_record(target) };
        GroupRecord::ShareGroupTargetAssignmentMember(key, target.map(value))
    }

    pub(super) fn current_assignment_record(
        &self,
        member_id: &MemberId,
        member: Option<&Member>,
    ) -> GroupRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let key = ShareGroupCurrentMemberAssignmentKey { group_id, member_id };
        let value = |member: &Member| ShareGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch,
            previous_member_epoch: member.previous_epoch,
            state: MEMBER_STABLE,
            assigned_partitions: to_record(&member.assigned),
        };
        GroupRecord::ShareGroupCurrentMemberAssignment(key, member.map(value))
    }

    pub(super) fn member_tombstones(&self, member_id: &MemberId) -> [GroupRecord; 3] {
        [
            self.current_assignment_record(member_id, None),
            self.target_record(member_id, None),
            self.metadata_record(member_id, None),
        ]
    }

    /// The records that delete an empty group without state.
    pub(crate) fn tombstones(&self) -> Vec<GroupRecord> {
        let group_id = || self.id.clone();
        let assignment = ShareGroupTargetAssignmentMetadataKey { group_id: group_id() };
        vec![
            self.partitions_record(None),
            GroupRecord::ShareGroupTargetAssignmentMetadata(assignment, None),
            GroupRecord::ShareGroupMetadata(ShareGroupMetadataKey { group_id: group_id() }, None),
        ]
    }
}
