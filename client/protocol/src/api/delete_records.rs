//! DeleteRecords (key 21): advances the log start offset of partitions (KIP-107).
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | flexible |

use crate::{ErrorCode, Offset, PartitionIndex, TopicName};

/// As an `offset`: deletes all records below the high watermark.
pub const HIGH_WATERMARK: Offset = Offset(-1);

crate::api! {
    key DeleteRecords, versions 0..=2, flexible 2..;

    /// Deletes the records below an offset in each partition.
    request DeleteRecordsRequest {
        topics: Vec<DeleteRecordsTopic> { 0.. },
        timeout_ms: i32 { 0.. },
    }

    struct DeleteRecordsTopic {
        name: TopicName { 0.. },
        partitions: Vec<DeleteRecordsPartition> { 0.. },
    }

    struct DeleteRecordsPartition {
        partition_index: PartitionIndex { 0.. },
        /// The new log start offset.
        offset: Offset { 0.. },
    }

    /// One result for each partition.
    response DeleteRecordsResponse {
        throttle_time_ms: i32 { 0.. },
        topics: Vec<DeleteRecordsTopicResult> { 0.. },
    }

    struct DeleteRecordsTopicResult {
        name: TopicName { 0.. },
        partitions: Vec<DeleteRecordsPartitionResult> { 0.. },
    }

    struct DeleteRecordsPartitionResult {
        partition_index: PartitionIndex { 0.. },
        /// The lowest log start offset among the live replicas; -1 = unknown.
        low_watermark: Offset { 0.. },
        error_code: ErrorCode { 0.. },
    }
}
