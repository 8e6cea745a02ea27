//! CreatePartitions (key 37): adds partitions to existing topics.
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | flexible |
//! | 3 | may return THROTTLING_QUOTA_EXCEEDED (KIP-599) |

use crate::{BrokerId, ErrorCode, TopicName};

crate::api! {
    key CreatePartitions, versions 0..=3, flexible 2..;

    /// The new partition count of each topic.
    request CreatePartitionsRequest {
        topics: Vec<CreatePartitionsTopic> { 0.. },
        timeout_ms: i32 { 0.. },
        /// Validates the request without applying it.
        validate_only: bool { 0.. },
    }

    struct CreatePartitionsTopic {
        name: TopicName { 0.. },
        /// The total number of partitions, including the existing ones.
        count: i32 { 0.. },
        /// One for each new partition; null = the controller places the replicas.
        assignments: Option<Vec<CreatePartitionsAssignment>> { 0.. },
    }

    struct CreatePartitionsAssignment {
        /// The preferred leader first.
        broker_ids: Vec<BrokerId> { 0.. },
    }

    /// One result for each topic.
    response CreatePartitionsResponse {
        throttle_time_ms: i32 { 0.. },
        results: Vec<CreatePartitionsTopicResult> { 0.. },
    }

    struct CreatePartitionsTopicResult {
        name: TopicName { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
