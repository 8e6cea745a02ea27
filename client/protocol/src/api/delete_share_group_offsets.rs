//! DeleteShareGroupOffsets (key 92): deletes the state of topics in an empty share group (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{ErrorCode, GroupId, TopicId, TopicName};

crate::api! {
    key DeleteShareGroupOffsets, versions 0..=0, flexible 0..;

    /// The next member starts at `share.auto.offset.reset` again.
    request DeleteShareGroupOffsetsRequest {
        group_id: GroupId { 0.. },
        topics: Vec<DeleteShareGroupOffsetsRequestTopic> { 0.. },
    }

    struct DeleteShareGroupOffsetsRequestTopic {
        topic_name: TopicName { 0.. },
    }

    /// The result for each topic.
    response DeleteShareGroupOffsetsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        responses: Vec<DeleteShareGroupOffsetsResponseTopic> { 0.. },
    }

    struct DeleteShareGroupOffsetsResponseTopic {
        topic_name: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
