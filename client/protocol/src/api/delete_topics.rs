//! DeleteTopics (key 20).
//!
//! | version | change |
//! |---|---|
//! | 1 | throttle time |
//! | 2 | the response is sent before throttling (KIP-219) |
//! | 3 | may return TOPIC_DELETION_DISABLED |
//! | 4 | flexible |
//! | 5 | error messages; may return THROTTLING_QUOTA_EXCEEDED (KIP-599) |
//! | 6 | topics by name or by id (KIP-516) |

use crate::{ErrorCode, TopicId, TopicName};

crate::api! {
    key DeleteTopics, versions 1..=6, flexible 4..;

    /// The topics to delete.
    request DeleteTopicsRequest {
        topics: Vec<DeleteTopicState> { 6.. },
        topic_names: Vec<TopicName> { 1..=5 },
        timeout_ms: i32 { 1.. },
    }

    struct DeleteTopicState {
        /// Null if `topic_id` is given.
        name: Option<TopicName> { 6.. },
        topic_id: TopicId { 6.. },
    }

    /// One result for each topic.
    response DeleteTopicsResponse {
        throttle_time_ms: i32 { 1.. },
        responses: Vec<DeletableTopicResult> { 1.. },
    }

    struct DeletableTopicResult {
        /// Null if the topic id is unknown, or the client may not describe the topic.
        name: Option<TopicName> { 1.., null 6.. },
        topic_id: TopicId { 6.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 5.. },
    }
}
