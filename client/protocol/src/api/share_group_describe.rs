//! ShareGroupDescribe (key 77): the members of share groups, and their assignments (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 1 | first stable version |

use crate::{
    ErrorCode, GroupEpoch, GroupId, MemberEpoch, MemberId, PartitionIndex, TopicId, TopicName,
};

crate::api! {
    key ShareGroupDescribe, versions 1..=1, flexible 0..;

    /// Describes share groups.
    request ShareGroupDescribeRequest {
        group_ids: Vec<GroupId> { 1.. },
        include_authorized_operations: bool { 1.. },
    }

    /// One entry for each group.
    response ShareGroupDescribeResponse {
        throttle_time_ms: i32 { 1.. },
        groups: Vec<DescribedGroup> { 1.. },
    }

    struct DescribedGroup {
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        group_id: GroupId { 1.. },
        group_state: String { 1.. },
        group_epoch: GroupEpoch { 1.. },
        assignment_epoch: GroupEpoch { 1.. },
        assignor_name: String { 1.. },
        members: Vec<Member> { 1.. },
        /// A bit field (KIP-430); `i32::MIN` = not requested.
        authorized_operations: i32 { 1.., default i32::MIN },
    }

    struct Member {
        member_id: MemberId { 1.. },
        rack_id: Option<String> { 1.. },
        member_epoch: MemberEpoch { 1.. },
        client_id: String { 1.. },
        client_host: String { 1.. },
        subscribed_topic_names: Vec<TopicName> { 1.. },
        assignment: Assignment { 1.. },
    }

    struct Assignment {
        topic_partitions: Vec<TopicPartitions> { 1.. },
    }

    struct TopicPartitions {
        topic_id: TopicId { 1.. },
        topic_name: TopicName { 1.. },
        partitions: Vec<PartitionIndex> { 1.. },
    }
}
