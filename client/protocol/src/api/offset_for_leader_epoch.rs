//! OffsetForLeaderEpoch (key 23): the end offset of a leader epoch. Followers use it to truncate
//! their logs, and consumers to validate their positions (KIP-101, KIP-279, KIP-320).
//!
//! | version | change |
//! |---|---|
//! | 2 | the sender's current leader epoch, for fencing; throttle time |
//! | 3 | the replica id, so that consumers can use the API |
//! | 4 | flexible |

use crate::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicName};

crate::api! {
    key OffsetForLeaderEpoch, versions 2..=4, flexible 4..;

    /// Requests the end offset of one epoch in each partition.
    request OffsetForLeaderEpochRequest {
        /// -1 = a consumer, -2 = a debugging client, which may see offsets above the high
        /// watermark.
        replica_id: BrokerId { 3.., default -2 },
        topics: Vec<OffsetForLeaderTopic> { 2.. },
    }

    struct OffsetForLeaderTopic {
        topic: TopicName { 2.. },
        partitions: Vec<OffsetForLeaderPartition> { 2.. },
    }

    struct OffsetForLeaderPartition {
        partition: PartitionIndex { 2.. },
        /// -1 skips the leader epoch check.
        current_leader_epoch: LeaderEpoch { 2.. },
        /// The epoch to look up.
        leader_epoch: LeaderEpoch { 2.. },
    }

    /// The epoch end offset of each partition.
    response OffsetForLeaderEpochResponse {
        throttle_time_ms: i32 { 2.. },
        topics: Vec<OffsetForLeaderTopicResult> { 2.. },
    }

    struct OffsetForLeaderTopicResult {
        topic: TopicName { 2.. },
        partitions: Vec<EpochEndOffset> { 2.. },
    }

    struct EpochEndOffset {
        error_code: ErrorCode { 2.. },
        partition: PartitionIndex { 2.. },
        /// The log's largest epoch up to the requested one; -1 = none.
        leader_epoch: LeaderEpoch { 2.. },
        /// The offset after that epoch's last record; -1 = none.
        end_offset: Offset { 2.., default -1 },
    }
}
