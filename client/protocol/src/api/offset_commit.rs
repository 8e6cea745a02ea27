//! OffsetCommit (key 8): commits a group's consumer offsets.
//!
//! | version | change |
//! |---|---|
//! | 3 | throttle time |
//! | 4 | the response is sent before throttling (KIP-219) |
//! | 5 | no retention time; the broker's config applies (KIP-211) |
//! | 6 | the leader epoch of the last consumed record (KIP-320) |
//! | 7 | static members (KIP-345) |
//! | 8 | flexible |
//! | 9 | members of consumer groups; STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (KIP-848) |
//! | 10 | topics by id (KIP-848) |

use crate::{
    ErrorCode, GroupId, GroupInstanceId, LeaderEpoch, MemberId, Offset, PartitionIndex, TopicId,
    TopicName,
};

crate::api! {
    key OffsetCommit, versions 2..=10, flexible 8..;

    /// Commits offsets as a group member. Any client may commit for a group that has no members.
    request OffsetCommitRequest {
        group_id: GroupId { 2.. },
        /// A classic group's `GenerationId` or a consumer group's `MemberEpoch`; -1 = not a member.
        generation_id_or_member_epoch: i32 { 2.., default -1 },
        /// Empty = not a member.
        member_id: MemberId { 2.. },
        group_instance_id: Option<GroupInstanceId> { 7.. },
        /// -1 = the broker's configured retention.
        retention_time_ms: i64 { 2..=4, default -1 },
        topics: Vec<OffsetCommitRequestTopic> { 2.. },
    }

    struct OffsetCommitRequestTopic {
        name: TopicName { 2..=9 },
        topic_id: TopicId { 10.. },
        partitions: Vec<OffsetCommitRequestPartition> { 2.. },
    }

    struct OffsetCommitRequestPartition {
        partition_index: PartitionIndex { 2.. },
        /// The offset of the next record to consume.
        committed_offset: Offset { 2.. },
        /// The leader epoch of the last consumed record; -1 = unknown.
        committed_leader_epoch: LeaderEpoch { 6.. },
        /// Opaque client data, returned by OffsetFetch.
        committed_metadata: Option<String> { 2.. },
    }

    /// One result for each partition.
    response OffsetCommitResponse {
        throttle_time_ms: i32 { 3.. },
        topics: Vec<OffsetCommitResponseTopic> { 2.. },
    }

    struct OffsetCommitResponseTopic {
        name: TopicName { 2..=9 },
        topic_id: TopicId { 10.. },
        partitions: Vec<OffsetCommitResponsePartition> { 2.. },
    }

    struct OffsetCommitResponsePartition {
        partition_index: PartitionIndex { 2.. },
        error_code: ErrorCode { 2.. },
    }
}
