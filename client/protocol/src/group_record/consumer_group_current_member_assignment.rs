//! Type 8: a consumer group member's current assignment (KIP-848).

use crate::{GroupId, MemberEpoch, MemberId, PartitionIndex, TopicId};

/// A `state`: the member has the assignment of its epoch.
pub const MEMBER_STABLE: i8 = 0;
/// A `state`: the member must still revoke partitions.
pub const MEMBER_UNREVOKED_PARTITIONS: i8 = 1;
/// A `state`: the member waits for other members to release partitions.
pub const MEMBER_UNRELEASED_PARTITIONS: i8 = 2;

crate::versioned! {
    versions 8..=8, flexible never;

    message ConsumerGroupCurrentMemberAssignmentKey {
        group_id: GroupId { 8.. },
        member_id: MemberId { 8.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: MemberEpoch { 0.. },
        /// Accepted from a member that missed the response with its new epoch.
        previous_member_epoch: MemberEpoch { 0.. },
        /// A `MEMBER_*` constant.
        state: i8 { 0.. },
        assigned_partitions: Vec<TopicPartitions> { 0.. },
        partitions_pending_revocation: Vec<TopicPartitions> { 0.. },
    }

    struct TopicPartitions {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
        /// The epoch in which each of `partitions` was assigned to the member (KIP-1251). Absent
        /// from target assignments, and from the records of older brokers.
        assignment_epochs: Option<Vec<MemberEpoch>> { 0.., tag 0 },
    }
}
