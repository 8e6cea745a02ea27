//! DescribeReplicas (key 10007, an Ottla extension): the offsets and leader epochs of a broker's own
//! replicas, whether they lead or follow. Two logs can be compared by their epochs (KIP-101).

use crate::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId};

/// The maximum number of partitions in a request. A larger one gets INVALID_REQUEST.
pub const PARTITIONS_MAX: usize = 2000;

/// The maximum number of leader epochs in the response for one replica.
pub const EPOCHS_MAX: usize = 100;

crate::api! {
    key DescribeReplicas, versions 0..=0, flexible 0..;

    /// Names partitions of one topic.
    request DescribeReplicasRequest {
        topic_id: TopicId { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
        include_epochs: bool { 0.. },
    }

    /// One result for each partition.
    response DescribeReplicasResponse {
        error_code: ErrorCode { 0.. },
        replicas: Vec<DescribedReplica> { 0.. },
    }

    struct DescribedReplica {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        log_start_offset: Offset { 0.. },
        log_end_offset: Offset { 0.. },
        high_watermark: Offset { 0.. },
        /// The last high watermark that a leader sent to this replica, which may be beyond its log
        /// end offset; -1 = none since the broker started.
        leader_high_watermark: Offset { 0.., default -1 },
        /// The epoch of that leader.
        leader_high_watermark_epoch: LeaderEpoch { 0.. },
        /// The latest [`EPOCHS_MAX`] epochs that have records, oldest first. Empty unless
        /// `include_epochs` is set.
        epochs: Vec<EpochStart> { 0.. },
        /// On the leader, the followers that have fetched in its epoch.
        followers: Vec<FollowerPosition> { 0.. },
        /// The end of the part of the log that compaction has changed.
        cleaned_end: Offset { 0.., tag 0 },
        /// The size of the log's segments.
        size_bytes: i64 { 0.., tag 1 },
    }

    struct EpochStart {
        epoch: LeaderEpoch { 0.. },
        start_offset: Offset { 0.. },
    }

    struct FollowerPosition {
        broker_id: BrokerId { 0.. },
        /// The offset of its last fetch.
        log_end_offset: Offset { 0.. },
    }
}
