//! ShareAcknowledge (key 79): acknowledges acquired records without acquiring further ones
//! (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 1 | first stable version |
//! | 2 | lock renewal (KIP-1222) |

use super::share_fetch::{AcknowledgementBatch, LeaderIdAndEpoch, NodeEndpoint};
use crate::{ErrorCode, GroupId, MemberId, PartitionIndex, TopicId};

crate::api! {
    key ShareAcknowledge, versions 1..=2, flexible 0..;

    /// Acknowledges records within an open share session.
    request ShareAcknowledgeRequest {
        group_id: Option<GroupId> { 1.. },
        member_id: Option<MemberId> { 1.. },
        /// Continues the epochs of ShareFetch.
        share_session_epoch: i32 { 1.. },
        /// Required for renewals.
        is_renew_ack: bool { 2.. },
        topics: Vec<AcknowledgeTopic> { 1.. },
    }

    struct AcknowledgeTopic {
        topic_id: TopicId { 1.. },
        partitions: Vec<AcknowledgePartition> { 1.. },
    }

    struct AcknowledgePartition {
        partition_index: PartitionIndex { 1.. },
        acknowledgement_batches: Vec<AcknowledgementBatch> { 1.. },
    }

    /// The result for each partition, whose acknowledgements succeed or fail together.
    response ShareAcknowledgeResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        acquisition_lock_timeout_ms: i32 { 2.. },
        responses: Vec<ShareAcknowledgeTopicResponse> { 1.. },
        node_endpoints: Vec<NodeEndpoint> { 1.. },
    }

    struct ShareAcknowledgeTopicResponse {
        topic_id: TopicId { 1.. },
        partitions: Vec<PartitionData> { 1.. },
    }

    struct PartitionData {
        partition_index: PartitionIndex { 1.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        current_leader: LeaderIdAndEpoch { 1.. },
    }
}
