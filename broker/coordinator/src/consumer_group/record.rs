//! A consumer group's records, in Kafka's formats, and their replay.

use std::time::Duration;

use protocol::{
    GroupEpoch, GroupId, MemberId, Timestamp,
    group_record::{
        ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupMemberMetadataKey,
        ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataKey, ConsumerGroupMetadataValue,
        ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
        ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue,
        ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue,
        CoordinatorRecord,
    },
};

use super::{
    ConsumerGroup,
    assignment::{Assignment, from_record, to_record},
    current_assignment::CurrentAssignment,
    member::{Member, protocol_names, subscription_of},
};
use crate::GroupConfig;

/// The id of the consumer group that a record belongs to, if any.
pub(crate) fn consumer_group_of(record: &CoordinatorRecord) -> Option<&GroupId> {
    match record {
        CoordinatorRecord::ConsumerGroupMetadata(key, _) => Some(&key.group_id),
        CoordinatorRecord::ConsumerGroupMemberMetadata(key, _) => Some(&key.group_id),
        CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(key, _) => Some(&key.group_id),
        CoordinatorRecord::ConsumerGroupTargetAssignmentMember(key, _) => Some(&key.group_id),
        CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(key, _) => Some(&key.group_id),
        CoordinatorRecord::ConsumerGroupRegularExpression(key, _) => Some(&key.group_id),
        // This includes ConsumerGroupPartitionMetadata: Kafka before 4.1 stored the topic metadata
        // instead of its hash. The hash then doesn't match, so the topics are resolved again.
        _ => None,
    }
}

impl ConsumerGroup {
    /// Applies a record written at `now`. The latest record of each key is enough, in any order.
    pub(crate) fn replay(
        &mut self,
        record: &CoordinatorRecord,
        now: Duration,
        config: &GroupConfig,
    ) {
        match record {
            CoordinatorRecord::ConsumerGroupMetadata(_, Some(value)) => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
                self.emptied_at = value.emptied_at;
            }
            CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(_, Some(value)) => {
                self.assignment_epoch = value.assignment_epoch;
                self.assigned_at = Some(now);
            }
            CoordinatorRecord::ConsumerGroupMemberMetadata(key, Some(value)) => {
                self.index_metadata(&key.member_id, Some(value));
                self.members.upsert(&key.member_id, |member| {
                    member.metadata = value.clone();
                    member.renew_session(now, config);
                });
            }
            CoordinatorRecord::ConsumerGroupMemberMetadata(key, None) => {
                self.replay_current_assignment(&key.member_id, CurrentAssignment::default(), now);
                self.index_metadata(&key.member_id, None);
                self.members.remove(&key.member_id);
            }
            CoordinatorRecord::ConsumerGroupTargetAssignmentMember(key, value) => {
                let target = value.as_ref().map(|value| from_record(&value.topic_partitions));
                self.members
                    .upsert(&key.member_id, |member| member.target = target.unwrap_or_default());
            }
            CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(key, value) => {
                let current = value.as_ref().map(CurrentAssignment::from_record);
                self.replay_current_assignment(&key.member_id, current.unwrap_or_default(), now);
            }
            CoordinatorRecord::ConsumerGroupRegularExpression(key, Some(value)) => {
                if self.regular_expressions.matching(&key.regular_expression) != value.topics {
                    self.known_hash = None;
                }
                self.regular_expressions.insert(key.regular_expression.clone(), value.clone());
            }
            CoordinatorRecord::ConsumerGroupRegularExpression(key, None) => {
                self.known_hash = None;
                self.regular_expressions.remove(&key.regular_expression);
            }
            _ => {}
        }
    }

    /// Updates the counts of subscriptions and protocols, before a member's metadata is replaced or removed.
    fn index_metadata(
        &mut self,
        member_id: &MemberId,
        metadata: Option<&ConsumerGroupMemberMetadataValue>,
    ) {
        let stored = self.members.get(member_id);
        let (before, after) = (stored.map(Member::subscription), metadata.map(subscription_of));
        if self.subscriptions.replace(member_id, before, after) {
            self.known_hash = None;
        }

        if let Some(classic) = stored.and_then(Member::classic) {
            self.classic_protocols.remove(protocol_names(classic));
        }
        if let Some(classic) = metadata.and_then(|new| new.classic_member_metadata.as_ref()) {
            self.classic_protocols.add(protocol_names(classic));
        }
    }

    fn replay_current_assignment(
        &mut self,
        member_id: &MemberId,
        current: CurrentAssignment,
        now: Duration,
    ) {
        let owners = &mut self.owners;
        self.members.upsert(member_id, |member| {
            for partition in member.current.partitions() {
                // KAFKA-16147: the partition may already have its next owner.
                if owners.get(partition) == Some(member_id) {
                    owners.remove(partition);
                }
            }
            for partition in current.partitions() {
                owners.insert(*partition, member_id.clone());
            }
            member.current = current;
            member.schedule_revocation_timeout(now);
        });
    }

    /// `emptied_at` is set if the last member leaves in this epoch.
    pub(super) fn epoch_record(
        &self,
        epoch: GroupEpoch,
        metadata_hash: i64,
        emptied_at: Option<Timestamp>,
    ) -> CoordinatorRecord {
        let emptied_at = emptied_at.unwrap_or_default();
        let key = ConsumerGroupMetadataKey { group_id: self.id.clone() };
        let value = ConsumerGroupMetadataValue { epoch, metadata_hash, emptied_at };
        CoordinatorRecord::ConsumerGroupMetadata(key, Some(value))
    }

    pub(super) fn assignment_epoch_record(
        &self,
        assignment_epoch: GroupEpoch,
    ) -> CoordinatorRecord {
        let key = ConsumerGroupTargetAssignmentMetadataKey { group_id: self.id.clone() };
        let value = ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch };
        CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(key, Some(value))
    }

    pub(super) fn metadata_record(
        &self,
        member_id: &MemberId,
        metadata: &ConsumerGroupMemberMetadataValue,
    ) -> CoordinatorRecord {
        CoordinatorRecord::ConsumerGroupMemberMetadata(
            self.metadata_key(member_id),
            Some(metadata.clone()),
        )
    }

    pub(super) fn target_assignment_record(
        &self,
        member_id: &MemberId,
        target: &Assignment,
    ) -> CoordinatorRecord {
        let topic_partitions = to_record(target);
        let value = ConsumerGroupTargetAssignmentMemberValue { topic_partitions };
        CoordinatorRecord::ConsumerGroupTargetAssignmentMember(
            self.target_key(member_id),
            Some(value),
        )
    }

    pub(super) fn current_assignment_record(
        &self,
        member_id: &MemberId,
        current: &CurrentAssignment,
    ) -> CoordinatorRecord {
        let key = self.current_key(member_id);
        CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(key, Some(current.to_record()))
    }

    pub(super) fn pattern_record(
        &self,
        pattern: &str,
        resolved: Option<ConsumerGroupRegularExpressionValue>,
    ) -> CoordinatorRecord {
        let (group_id, regular_expression) = (self.id.clone(), pattern.to_owned());
        let key = ConsumerGroupRegularExpressionKey { group_id, regular_expression };
        CoordinatorRecord::ConsumerGroupRegularExpression(key, resolved)
    }

    /// The records that delete a member.
    pub(super) fn member_tombstones(&self, member_id: &MemberId) -> [CoordinatorRecord; 3] {
        [
            CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(
                self.current_key(member_id),
                None,
            ),
            CoordinatorRecord::ConsumerGroupTargetAssignmentMember(
                self.target_key(member_id),
                None,
            ),
            CoordinatorRecord::ConsumerGroupMemberMetadata(self.metadata_key(member_id), None),
        ]
    }

    /// The records that delete an empty group.
    pub(crate) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        let group_id = self.id.clone();
        let assignment = ConsumerGroupTargetAssignmentMetadataKey { group_id: group_id.clone() };
        vec![
            CoordinatorRecord::ConsumerGroupTargetAssignmentMetadata(assignment, None),
            CoordinatorRecord::ConsumerGroupMetadata(ConsumerGroupMetadataKey { group_id }, None),
        ]
    }

    fn metadata_key(&self, member_id: &MemberId) -> ConsumerGroupMemberMetadataKey {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        ConsumerGroupMemberMetadataKey { group_id, member_id }
    }

    fn target_key(&self, member_id: &MemberId) -> ConsumerGroupTargetAssignmentMemberKey {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        ConsumerGroupTargetAssignmentMemberKey { group_id, member_id }
    }

    fn current_key(&self, member_id: &MemberId) -> ConsumerGroupCurrentMemberAssignmentKey {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id }
    }
}
