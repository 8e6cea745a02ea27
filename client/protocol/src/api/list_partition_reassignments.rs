//! ListPartitionReassignments (key 46): lists the reassignments in progress (KIP-455).

use crate::{BrokerId, ErrorCode, PartitionIndex, TopicName};

crate::api! {
    key ListPartitionReassignments, versions 0..=0, flexible 0..;

    /// The partitions of interest.
    request ListPartitionReassignmentsRequest {
        timeout_ms: i32 { 0.., default 60_000 },
        /// Null = all partitions.
        topics: Option<Vec<ListPartitionReassignmentsTopics>> { 0.. },
    }

    struct ListPartitionReassignmentsTopics {
        name: TopicName { 0.. },
        partition_indexes: Vec<PartitionIndex> { 0.. },
    }

    /// The requested partitions that exist and are being reassigned.
    response ListPartitionReassignmentsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        topics: Vec<OngoingTopicReassignment> { 0.. },
    }

    struct OngoingTopicReassignment {
        name: TopicName { 0.. },
        partitions: Vec<OngoingPartitionReassignment> { 0.. },
    }

    struct OngoingPartitionReassignment {
        partition_index: PartitionIndex { 0.. },
        /// The target replicas, followed by `removing_replicas`.
        replicas: Vec<BrokerId> { 0.. },
        adding_replicas: Vec<BrokerId> { 0.. },
        removing_replicas: Vec<BrokerId> { 0.. },
    }
}
