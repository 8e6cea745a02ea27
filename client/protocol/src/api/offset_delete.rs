//! OffsetDelete (key 47): deletes a group's committed offsets for topics that no member subscribes
//! to.
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version (KIP-496) |

use crate::{ErrorCode, GroupId, PartitionIndex, TopicName};

crate::api! {
    key OffsetDelete, versions 0..=0, flexible never;

    /// The partitions whose committed offsets to delete.
    request OffsetDeleteRequest {
        group_id: GroupId { 0.. },
        topics: Vec<OffsetDeleteRequestTopic> { 0.. },
    }

    struct OffsetDeleteRequestTopic {
        name: TopicName { 0.. },
        partitions: Vec<OffsetDeleteRequestPartition> { 0.. },
    }

    struct OffsetDeleteRequestPartition {
        partition_index: PartitionIndex { 0.. },
    }

    /// One result for each partition.
    response OffsetDeleteResponse {
        /// A group-level error. If it is set, `topics` is empty.
        error_code: ErrorCode { 0.. },
        throttle_time_ms: i32 { 0.. },
        topics: Vec<OffsetDeleteResponseTopic> { 0.. },
    }

    struct OffsetDeleteResponseTopic {
        name: TopicName { 0.. },
        partitions: Vec<OffsetDeleteResponsePartition> { 0.. },
    }

    struct OffsetDeleteResponsePartition {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
    }
}
