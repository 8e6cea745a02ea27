//! ListOffsets (key 2): looks up the first offset at or after a timestamp, or the start or end of a
//! log.
//!
//! | version | change |
//! |---|---|
//! | 1 | one offset per partition, with its timestamp |
//! | 2 | isolation levels; throttle time |
//! | 3 | the response is sent before throttling (KIP-219) |
//! | 4 | leader epochs, in request and response (KIP-320) |
//! | 5 | may return OFFSET_NOT_AVAILABLE |
//! | 6 | flexible |
//! | 7 | [`MAX_TIMESTAMP`] (KIP-734) |
//! | 8 | [`EARLIEST_LOCAL`] (KIP-405) |
//! | 9 | [`LATEST_TIERED`] (KIP-1005) |
//! | 10 | a timeout for remote storage lookups (KIP-1075) |
//! | 11 | [`EARLIEST_PENDING_UPLOAD`] (KIP-1023) |

use crate::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName};

/// Selects the high watermark, or the last stable offset.
pub const LATEST: Timestamp = Timestamp(-1);
/// Selects the log start offset.
pub const EARLIEST: Timestamp = Timestamp(-2);
/// Selects the record with the largest timestamp.
pub const MAX_TIMESTAMP: Timestamp = Timestamp(-3);
/// Selects the first offset on the broker's local disk.
pub const EARLIEST_LOCAL: Timestamp = Timestamp(-4);
/// Selects the last offset in remote storage.
pub const LATEST_TIERED: Timestamp = Timestamp(-5);
/// Selects the first offset that is not yet in remote storage.
pub const EARLIEST_PENDING_UPLOAD: Timestamp = Timestamp(-6);

crate::api! {
    key ListOffsets, versions 1..=11, flexible 6..;

    /// Looks up one offset in each partition.
    request ListOffsetsRequest {
        /// -1 = a consumer. A follower's id, and -2 for a debugging client, need ClusterAction.
        replica_id: BrokerId { 1.. },
        /// 0 = up to the high watermark, 1 = up to the last stable offset.
        isolation_level: i8 { 2.. },
        topics: Vec<ListOffsetsTopic> { 1.. },
        /// The timeout for remote storage lookups.
        timeout_ms: i32 { 10.. },
    }

    struct ListOffsetsTopic {
        name: TopicName { 1.. },
        partitions: Vec<ListOffsetsPartition> { 1.. },
    }

    struct ListOffsetsPartition {
        partition_index: PartitionIndex { 1.. },
        /// -1 skips the leader epoch check.
        current_leader_epoch: LeaderEpoch { 4.. },
        /// A timestamp, or a sentinel such as [`LATEST`].
        timestamp: Timestamp { 1.. },
    }

    /// The offset found in each partition.
    response ListOffsetsResponse {
        throttle_time_ms: i32 { 2.. },
        topics: Vec<ListOffsetsTopicResponse> { 1.. },
    }

    struct ListOffsetsTopicResponse {
        name: TopicName { 1.. },
        partitions: Vec<ListOffsetsPartitionResponse> { 1.. },
    }

    struct ListOffsetsPartitionResponse {
        partition_index: PartitionIndex { 1.. },
        error_code: ErrorCode { 1.. },
        /// The record's timestamp; -1 if no record matches, or the start or end was requested.
        timestamp: Timestamp { 1.. },
        /// -1 = no record matches.
        offset: Offset { 1.., default -1 },
        /// The leader epoch at `offset`.
        leader_epoch: LeaderEpoch { 4.. },
    }
}
