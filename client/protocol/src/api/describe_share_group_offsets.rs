//! DescribeShareGroupOffsets (key 90): the start offsets of share groups (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |
//! | 1 | `lag` (KIP-1226) |

use crate::{ErrorCode, GroupId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};

crate::api! {
    key DescribeShareGroupOffsets, versions 0..=1, flexible 0..;

    /// Describes the offsets of share groups.
    request DescribeShareGroupOffsetsRequest {
        groups: Vec<DescribeShareGroupOffsetsRequestGroup> { 0.. },
    }

    struct DescribeShareGroupOffsetsRequestGroup {
        group_id: GroupId { 0.. },
        /// Null = all of the group's topics.
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>> { 0.. },
    }

    struct DescribeShareGroupOffsetsRequestTopic {
        topic_name: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }

    /// One entry for each group.
    response DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32 { 0.. },
        groups: Vec<DescribeShareGroupOffsetsResponseGroup> { 0.. },
    }

    struct DescribeShareGroupOffsetsResponseGroup {
        group_id: GroupId { 0.. },
        topics: Vec<DescribeShareGroupOffsetsResponseTopic> { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }

    struct DescribeShareGroupOffsetsResponseTopic {
        topic_name: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition> { 0.. },
    }

    struct DescribeShareGroupOffsetsResponsePartition {
        partition_index: PartitionIndex { 0.. },
        /// Every record before it is finished; -1 = not known yet.
        start_offset: Offset { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
        /// The number of unfinished offsets; -1 = unknown.
        lag: i64 { 1.., default -1 },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        /// Ottla's extension: the number of records that wait for their dead letters.
        pending_dead_letters: i64 { 0.., tag 10000 },
        /// Ottla's extension: whether those records fill `share.partition.max.record.locks`.
        is_stopped: bool { 0.., tag 10001 },
    }
}
