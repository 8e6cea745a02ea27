//! ConsumerGroupDescribe (key 69): describes consumer groups and their members (KIP-848). For
//! classic groups, see [`describe_groups`](super::describe_groups).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | member types (KIP-1099) |

use crate::{
    ErrorCode, GroupEpoch, GroupId, GroupInstanceId, MemberEpoch, MemberId, PartitionIndex,
    TopicId, TopicName,
};

/// A `member_type`: unknown.
pub const MEMBER_UNKNOWN: i8 = -1;
/// A `member_type`: uses the classic protocol.
pub const MEMBER_CLASSIC: i8 = 0;
/// A `member_type`: uses the consumer protocol.
pub const MEMBER_CONSUMER: i8 = 1;

crate::api! {
    key ConsumerGroupDescribe, versions 0..=1, flexible 0..;

    /// The groups to describe.
    request ConsumerGroupDescribeRequest {
        group_ids: Vec<GroupId> { 0.. },
        include_authorized_operations: bool { 0.. },
    }

    /// One result for each group.
    response ConsumerGroupDescribeResponse {
        throttle_time_ms: i32 { 0.. },
        groups: Vec<DescribedGroup> { 0.. },
    }

    struct DescribedGroup {
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        group_id: GroupId { 0.. },
        /// `Empty`, `Assigning`, `Reconciling`, `Stable` or `Dead`.
        group_state: String { 0.. },
        group_epoch: GroupEpoch { 0.. },
        /// The group epoch that the target assignment was computed for.
        assignment_epoch: GroupEpoch { 0.. },
        assignor_name: String { 0.. },
        members: Vec<Member> { 0.. },
        /// A bit set of ACL operations; `i32::MIN` = not requested.
        authorized_operations: i32 { 0.., default i32::MIN },
    }

    struct Member {
        member_id: MemberId { 0.. },
        instance_id: Option<GroupInstanceId> { 0.. },
        rack_id: Option<String> { 0.. },
        member_epoch: MemberEpoch { 0.. },
        client_id: String { 0.. },
        client_host: String { 0.. },
        subscribed_topic_names: Vec<TopicName> { 0.. },
        subscribed_topic_regex: Option<String> { 0.. },
        /// The member's current assignment.
        assignment: Assignment { 0.. },
        /// The assignment that the member is reconciling towards.
        target_assignment: Assignment { 0.. },
        /// A `MEMBER_*` constant.
        member_type: i8 { 1.., default MEMBER_UNKNOWN },
    }

    struct Assignment {
        topic_partitions: Vec<TopicPartitions> { 0.. },
    }

    struct TopicPartitions {
        topic_id: TopicId { 0.. },
        topic_name: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }
}
