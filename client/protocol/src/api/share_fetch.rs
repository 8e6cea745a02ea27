//! ShareFetch (key 78): acknowledges records, and acquires further ones from the leaders of a share
//! session's partitions (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 1 | first stable version |
//! | 2 | acquire modes (KIP-1206); lock renewal (KIP-1222) |

use bytes::Bytes;

use crate::{BrokerId, ErrorCode, GroupId, LeaderEpoch, MemberId, Offset, PartitionIndex, TopicId};

/// The epoch that opens a share session.
pub const SESSION_EPOCH_INITIAL: i32 = 0;
/// The epoch that closes a share session, after the request's acknowledgements.
pub const SESSION_EPOCH_FINAL: i32 = -1;

/// `max_records` is rounded up to the end of a batch.
pub const ACQUIRE_MODE_BATCH_OPTIMIZED: i8 = 0;
/// `max_records` is exact.
pub const ACQUIRE_MODE_RECORD_LIMIT: i8 = 1;

/// The offset has no record.
pub const ACKNOWLEDGE_GAP: i8 = 0;
/// The record was processed.
pub const ACKNOWLEDGE_ACCEPT: i8 = 1;
/// The record is to be delivered again.
pub const ACKNOWLEDGE_RELEASE: i8 = 2;
/// The record cannot be processed, and is not delivered again.
pub const ACKNOWLEDGE_REJECT: i8 = 3;
/// The record's lock restarts.
pub const ACKNOWLEDGE_RENEW: i8 = 4;

crate::api! {
    key ShareFetch, versions 1..=2, flexible 0..;

    /// Adds `topics` to the share session, applies their acknowledgements, and acquires records.
    request ShareFetchRequest {
        group_id: Option<GroupId> { 1.. },
        member_id: Option<MemberId> { 1.. },
        /// [`SESSION_EPOCH_INITIAL`], the previous epoch plus one, or [`SESSION_EPOCH_FINAL`].
        share_session_epoch: i32 { 1.. },
        max_wait_ms: i32 { 1.. },
        min_bytes: i32 { 1.. },
        max_bytes: i32 { 1.., default i32::MAX },
        /// Across all partitions. `share_acquire_mode` says whether it is exact.
        max_records: i32 { 1.. },
        /// The preferred size of each range of acquired records.
        batch_size: i32 { 1.. },
        /// An `ACQUIRE_MODE_*` constant.
        share_acquire_mode: i8 { 2.. },
        /// Required for renewals. Such a request acquires nothing, and its four limits must be 0.
        is_renew_ack: bool { 2.. },
        topics: Vec<FetchTopic> { 1.. },
        forgotten_topics_data: Vec<ForgottenTopic> { 1.. },
    }

    struct FetchTopic {
        topic_id: TopicId { 1.. },
        partitions: Vec<FetchPartition> { 1.. },
    }

    struct FetchPartition {
        partition_index: PartitionIndex { 1.. },
        acknowledgement_batches: Vec<AcknowledgementBatch> { 1.. },
    }

    struct AcknowledgementBatch {
        first_offset: Offset { 1.. },
        last_offset: Offset { 1.. },
        /// `ACKNOWLEDGE_*` constants: one for the whole range, or one for each offset.
        acknowledge_types: Vec<i8> { 1.. },
    }

    struct ForgottenTopic {
        topic_id: TopicId { 1.. },
        partitions: Vec<PartitionIndex> { 1.. },
    }

    /// The acquired records, and the results of the acknowledgements.
    response ShareFetchResponse {
        throttle_time_ms: i32 { 1.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        acquisition_lock_timeout_ms: i32 { 1.. },
        responses: Vec<ShareFetchableTopicResponse> { 1.. },
        node_endpoints: Vec<NodeEndpoint> { 1.. },
    }

    struct ShareFetchableTopicResponse {
        topic_id: TopicId { 1.. },
        partitions: Vec<PartitionData> { 1.. },
    }

    struct PartitionData {
        partition_index: PartitionIndex { 1.. },
        error_code: ErrorCode { 1.. },
        error_message: Option<String> { 1.. },
        acknowledge_error_code: ErrorCode { 1.. },
        acknowledge_error_message: Option<String> { 1.. },
        /// Set with an error that redirects the client.
        current_leader: LeaderIdAndEpoch { 1.. },
        /// Whole record batches. Only the offsets in `acquired_records` belong to the member.
        records: Option<Bytes> { 1.. },
        acquired_records: Vec<AcquiredRecords> { 1.. },
    }

    struct LeaderIdAndEpoch {
        leader_id: BrokerId { 1.. },
        leader_epoch: LeaderEpoch { 1.. },
    }

    /// An inclusive range of offsets that are locked for the member. Some may have no record.
    struct AcquiredRecords {
        first_offset: Offset { 1.. },
        last_offset: Offset { 1.. },
        delivery_count: i16 { 1.. },
    }

    struct NodeEndpoint {
        node_id: BrokerId { 1.. },
        host: String { 1.. },
        port: i32 { 1.. },
        rack: Option<String> { 1.. },
    }
}
