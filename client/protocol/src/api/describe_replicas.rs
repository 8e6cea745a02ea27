//! DescribeReplicas (key 10007, an Ottla extension): the offsets and leader epochs of a broker's own
//! replicas, whether they lead or follow. Two logs can be compared by their epochs (KIP-101).

use crate::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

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
        /// Requests only `tiering_problems`, for all topics, `clock_skew_ms` and `network_problems`.
        lists_tiering_problems: bool { 0.., tag 0 },
        /// Requests each replica's `max_timestamp`, which reads from its disk.
        include_max_timestamp: bool { 0.., tag 1 },
    }

    /// One result for each partition.
    response DescribeReplicasResponse {
        error_code: ErrorCode { 0.. },
        replicas: Vec<DescribedReplica> { 0.. },
        /// The failure of the object store and the topics that cannot tier, with cause and advice.
        /// Each is worded to follow "broker N".
        tiering_problems: Vec<String> { 0.., tag 0 },
        /// How far the broker's clock is ahead of the majority's; negative if it is behind. 0 unless
        /// the skew is large and lasts.
        clock_skew_ms: i64 { 0.., tag 10560 },
        /// The nodes that the broker cannot resolve or connect to, with cause and advice. Each is
        /// worded to follow "broker N".
        network_problems: Vec<String> { 0.., tag 10900 },
    }

    struct DescribedReplica {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        /// The start of the local log. A tiered partition may have older records in the bucket.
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
        /// The size of the log's local segments.
        size_bytes: i64 { 0.., tag 1 },
        /// Only from the leader, or the elected replica, of a tiered partition.
        remote_log: Option<DescribedRemoteLog> { 0.., tag 2 },
        /// The largest timestamp up to the log end offset; -1 = not requested, or not found.
        max_timestamp: Timestamp { 0.., tag 3 },
    }

    struct DescribedRemoteLog {
        /// The start of the partition, over both tiers. Valid only with a `tiered_offset`.
        log_start_offset: Offset { 0.. },
        /// The offset after the last record in the bucket; -1 = the manifest is not loaded.
        tiered_offset: Offset { 0.., default -1 },
        size_bytes: i64 { 0.. },
        segments: i64 { 0.. },
        /// The size of the segments that are due and not copied.
        lag_bytes: i64 { 0.. },
        lag_segments: i64 { 0.. },
        /// Whether the replica is elected, and leads only once it has compared its log with the bucket.
        is_waiting: bool { 0.. },
        /// Why the partition does not tier. The cause needs Describe on the cluster.
        problem: Option<String> { 0.. },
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
