//! The current assignment of a consumer group's member, and its record.

use std::collections::BTreeSet;

use protocol::{
    MemberEpoch, TopicId,
    group_record::{
        ConsumerGroupCurrentMemberAssignmentValue, MEMBER_STABLE, MEMBER_UNRELEASED_PARTITIONS,
        MEMBER_UNREVOKED_PARTITIONS, TopicPartitions,
    },
};

use super::assignment::{Assignment, Partition, from_record, to_record};
use crate::membership::{self, State};

pub(super) type CurrentAssignment = membership::CurrentAssignment<Partition>;

impl CurrentAssignment {
    /// Adds the partitions of topics outside `subscribed` to the revocation in progress.
    pub(super) fn revoke_unsubscribed(&mut self, subscribed: &BTreeSet<TopicId>) {
        let assigned = std::mem::take(&mut self.assigned).into_iter();
        let (kept, revoked): (Assignment, Assignment) =
            assigned.partition(|(topic_id, _)| subscribed.contains(topic_id));
        self.assigned = kept;
        self.pending_revocation.extend(revoked);
    }

    pub(super) fn to_record(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: match self.state {
                State::Stable => MEMBER_STABLE,
                State::UnrevokedPartitions => MEMBER_UNREVOKED_PARTITIONS,
                State::UnreleasedPartitions => MEMBER_UNRELEASED_PARTITIONS,
            },
            assigned_partitions: self.to_record_with_epochs(&self.assigned),
            partitions_pending_revocation: self.to_record_with_epochs(&self.pending_revocation),
        }
    }

    fn to_record_with_epochs(&self, partitions: &Assignment) -> Vec<TopicPartitions> {
        let mut topics = to_record(partitions);
        for topic in &mut topics {
            let epoch_of = |index: &_| self.assignment_epochs.get(&(topic.topic_id, *index));
            topic.assignment_epochs =
                topic.partitions.iter().map(|index| epoch_of(index).copied()).collect();
        }
        topics
    }

    pub(super) fn from_record(value: &ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let topics = value.assigned_partitions.iter().chain(&value.partitions_pending_revocation);
        let current = Self {
            state: match value.state {
                MEMBER_STABLE => State::Stable,
                MEMBER_UNRELEASED_PARTITIONS => State::UnreleasedPartitions,
                // An unknown state is treated as the most restrictive one.
                _ => State::UnrevokedPartitions,
            },
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            assigned: from_record(&value.assigned_partitions),
            pending_revocation: from_record(&value.partitions_pending_revocation),
            assignment_epochs: topics.flat_map(recorded_epochs).collect(),
        };
        // Older brokers record no assignment epochs. The member epoch is a safe upper bound.
        current.with_new_partitions_at(value.member_epoch.max(MemberEpoch(0)))
    }
}

/// The assignment epochs of one topic; none unless the record has one for each partition.
fn recorded_epochs(topic: &TopicPartitions) -> impl Iterator<Item = (Partition, MemberEpoch)> {
    let epochs = topic.assignment_epochs.as_ref();
    let epochs = epochs.filter(|epochs| epochs.len() == topic.partitions.len());
    let partitions = topic.partitions.iter().map(|index| (topic.topic_id, *index));
    partitions.zip(epochs.into_iter().flatten().copied())
}
