//! ReadShareGroupState (key 84): a partition's leader loads share-partitions from the share
//! coordinator (KIP-932).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{ErrorCode, GroupId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

/// The record can be acquired.
pub const DELIVERY_STATE_AVAILABLE: i8 = 0;
/// The record was accepted.
pub const DELIVERY_STATE_ACKNOWLEDGED: i8 = 2;
/// The record waits for its copy in the dead-letter topic.
pub const DELIVERY_STATE_ARCHIVING: i8 = 3;
/// The record is not delivered again.
pub const DELIVERY_STATE_ARCHIVED: i8 = 4;

crate::api! {
    key ReadShareGroupState, versions 0..=0, flexible 0..;

    /// Stores the reader's leader epoch, which fences earlier leaders.
    request ReadShareGroupStateRequest {
        group_id: GroupId { 0.. },
        topics: Vec<ReadStateData> { 0.. },
    }

    struct ReadStateData {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionData> { 0.. },
    }

    struct PartitionData {
        partition: PartitionIndex { 0.. },
        leader_epoch: LeaderEpoch { 0.. },
    }

    /// The state of each partition.
    response ReadShareGroupStateResponse {
        results: Vec<ReadStateResult> { 0.. },
    }

    struct ReadStateResult {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionResult> { 0.. },
    }

    struct PartitionResult {
        partition: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        state_epoch: i32 { 0.. },
        start_offset: Offset { 0.. },
        /// An offset in no batch has never been delivered.
        state_batches: Vec<StateBatch> { 0.. },
        /// Ottla's extension: the latest leader epochs of the log to which the offsets refer.
        log_epochs: Vec<LogEpoch> { 0.., tag 10000 },
        /// Ottla's extension: when the state was initialized; -1 = unknown.
        create_timestamp: Timestamp { 0.., tag 10001 },
        /// Ottla's extension: whether an unset `share.auto.offset.reset` means `earliest`.
        defaults_to_earliest: bool { 0.., tag 10002 },
    }

    struct LogEpoch {
        epoch: LeaderEpoch { 0.. },
        /// `i64::MAX` = unknown.
        start_offset: Offset { 0.. },
    }

    struct StateBatch {
        first_offset: Offset { 0.. },
        last_offset: Offset { 0.. },
        /// A `DELIVERY_STATE_*` constant.
        delivery_state: i8 { 0.. },
        delivery_count: i16 { 0.. },
    }
}
