//! OffsetFetch (key 9): reads the committed offsets of groups.
//!
//! | version | change |
//! |---|---|
//! | 2 | null for all topics; a group-level error code |
//! | 3 | throttle time |
//! | 4 | the response is sent before throttling (KIP-219) |
//! | 5 | the leader epoch of the last consumed record (KIP-320) |
//! | 6 | flexible |
//! | 7 | `require_stable` and UNSTABLE_OFFSET_COMMIT (KIP-447) |
//! | 8 | batched groups (KIP-709) |
//! | 9 | members of consumer groups; STALE_MEMBER_EPOCH and UNKNOWN_MEMBER_ID (KIP-848) |
//! | 10 | topics by id (KIP-848) |

use crate::{
    ErrorCode, GroupId, LeaderEpoch, MemberEpoch, MemberId, Offset, PartitionIndex, TopicId,
    TopicName,
};

crate::api! {
    key OffsetFetch, versions 1..=10, flexible 6..;

    /// Requests the committed offsets of one group, or of several from version 8 on.
    request OffsetFetchRequest {
        group_id: GroupId { 1..=7 },
        /// Null = all topics with committed offsets.
        topics: Option<Vec<OffsetFetchRequestTopic>> { 1..=7, null 2.. },
        groups: Vec<OffsetFetchRequestGroup> { 8.. },
        /// Fails a partition with UNSTABLE_OFFSET_COMMIT while a transactional commit for it is
        /// pending.
        require_stable: bool { 7.. },
    }

    struct OffsetFetchRequestGroup {
        group_id: GroupId { 8.. },
        /// Null = not a member of a consumer group.
        member_id: Option<MemberId> { 9.. },
        /// -1 = not a member of a consumer group.
        member_epoch: MemberEpoch { 9.., default -1 },
        /// Null = all topics with committed offsets.
        topics: Option<Vec<OffsetFetchRequestTopic>> { 8.. },
    }

    struct OffsetFetchRequestTopic {
        name: TopicName { 1..=9 },
        topic_id: TopicId { 10.. },
        partition_indexes: Vec<PartitionIndex> { 1.. },
    }

    /// The committed offsets of one group, or of several from version 8 on.
    response OffsetFetchResponse {
        throttle_time_ms: i32 { 3.. },
        topics: Vec<OffsetFetchResponseTopic> { 1..=7 },
        error_code: ErrorCode { 2..=7 },
        groups: Vec<OffsetFetchResponseGroup> { 8.. },
    }

    struct OffsetFetchResponseGroup {
        group_id: GroupId { 8.. },
        topics: Vec<OffsetFetchResponseTopic> { 8.. },
        error_code: ErrorCode { 8.. },
    }

    struct OffsetFetchResponseTopic {
        name: TopicName { 1..=9 },
        topic_id: TopicId { 10.. },
        partitions: Vec<OffsetFetchResponsePartition> { 1.. },
    }

    struct OffsetFetchResponsePartition {
        partition_index: PartitionIndex { 1.. },
        /// -1 = no committed offset, which is not an error.
        committed_offset: Offset { 1.. },
        committed_leader_epoch: LeaderEpoch { 5.. },
        metadata: Option<String> { 1.. },
        error_code: ErrorCode { 1.. },
    }
}
