//! AlterPartitionReassignments (key 45): starts, changes or cancels reassignments (KIP-455).
//!
//! | version | change |
//! |---|---|
//! | 1 | the request can forbid a change of the replication factor (KIP-860) |

use crate::{BrokerId, ErrorCode, PartitionIndex, TopicName};

crate::api! {
    key AlterPartitionReassignments, versions 0..=1, flexible 0..;

    /// The target replicas of each partition.
    request AlterPartitionReassignmentsRequest {
        timeout_ms: i32 { 0.., default 60_000 },
        allow_replication_factor_change: bool { 1.., default true },
        topics: Vec<ReassignableTopic> { 0.. },
        /// Ottla's extension: if one partition is refused, no partition changes, and the others get
        /// OPERATION_NOT_ATTEMPTED.
        is_atomic: bool { 0.., tag 10100 },
    }

    struct ReassignableTopic {
        name: TopicName { 0.. },
        partitions: Vec<ReassignablePartition> { 0.. },
    }

    struct ReassignablePartition {
        partition_index: PartitionIndex { 0.. },
        /// The target replicas, with the preferred leader first. Null cancels the reassignment.
        replicas: Option<Vec<BrokerId>> { 0.. },
    }

    /// One result for each partition, unless the whole request failed.
    response AlterPartitionReassignmentsResponse {
        throttle_time_ms: i32 { 0.. },
        allow_replication_factor_change: bool { 1.., default true },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        responses: Vec<ReassignableTopicResponse> { 0.. },
    }

    struct ReassignableTopicResponse {
        name: TopicName { 0.. },
        partitions: Vec<ReassignablePartitionResponse> { 0.. },
    }

    struct ReassignablePartitionResponse {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
