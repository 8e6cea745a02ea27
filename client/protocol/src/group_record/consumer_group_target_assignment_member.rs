//! Type 7: a consumer group member's target assignment (KIP-848).

use super::TopicPartitions;
use crate::{GroupId, MemberId};

crate::versioned! {
    versions 7..=7, flexible never;

    message ConsumerGroupTargetAssignmentMemberKey {
        group_id: GroupId { 7.. },
        member_id: MemberId { 7.. },
    }
}

crate::versioned! {
    versions 0..=0, flexible 0..;

    message ConsumerGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TopicPartitions> { 0.. },
    }
}
