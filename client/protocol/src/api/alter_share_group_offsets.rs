//! AlterShareGroupOffsets (key 91): sets the start offsets of an empty share group (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{ErrorCode, GroupId, Offset, PartitionIndex, TopicId, TopicName};

crate::api! {
    key AlterShareGroupOffsets, versions 0..=0, flexible 0..;

    /// Also drops the delivery state of the partitions, and creates a missing group.
    request AlterShareGroupOffsetsRequest {
        group_id: GroupId { 0.. },
        topics: Vec<AlterShareGroupOffsetsRequestTopic> { 0.. },
    }

    struct AlterShareGroupOffsetsRequestTopic {
        topic_name: TopicName { 0.. },
        partitions: Vec<AlterShareGroupOffsetsRequestPartition> { 0.. },
    }

    struct AlterShareGroupOffsetsRequestPartition {
        partition_index: PartitionIndex { 0.. },
        start_offset: Offset { 0.. },
    }

    /// The result for each partition.
    response AlterShareGroupOffsetsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        responses: Vec<AlterShareGroupOffsetsResponseTopic> { 0.. },
    }

    struct AlterShareGroupOffsetsResponseTopic {
        topic_name: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        partitions: Vec<AlterShareGroupOffsetsResponsePartition> { 0.. },
    }

    struct AlterShareGroupOffsetsResponsePartition {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
