//! Fetch (key 1): reads record batches, for consumers and for followers.
//!
//! | version | change |
//! |---|---|
//! | 4 | isolation levels, aborted transactions; batches of magic 2 |
//! | 5 | the log start offset, in request and response |
//! | 6 | may return KAFKA_STORAGE_ERROR |
//! | 7 | fetch sessions (KIP-227) |
//! | 9 | the fetcher's current leader epoch, for fencing (KIP-320) |
//! | 10 | zstd (KIP-110) |
//! | 11 | rack ids and preferred read replicas (KIP-392) |
//! | 12 | flexible; truncation by epoch within Fetch (KIP-595) |
//! | 13 | topics by id (KIP-516) |
//! | 14 | may return OFFSET_MOVED_TO_TIERED_STORAGE (KIP-405) |
//! | 15 | the follower's broker epoch (KIP-903) |
//! | 16 | the new leaders' endpoints in the response (KIP-951) |
//! | 17 | the follower's log directory (KIP-853) |
//! | 18 | the follower's high watermark (KIP-1166) |

use bytes::Bytes;

use crate::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerId,
    Timestamp, TopicId, TopicName,
};

crate::api! {
    key Fetch, versions 4..=18, flexible 12..;

    /// Requests records from an offset in each partition. A follower's fetch offset also
    /// acknowledges all earlier records.
    request FetchRequest {
        /// Validated if present.
        cluster_id: Option<String> { 12.., tag 0 },
        /// -1 = a consumer.
        replica_id: BrokerId { 4..=14 },
        replica_state: ReplicaState { 15.., tag 1 },
        /// How long to wait for `min_bytes`, in milliseconds.
        max_wait_ms: i32 { 4.. },
        min_bytes: i32 { 4.. },
        /// The limit for the whole response. The first batch of the first non-empty partition is
        /// returned even if it is larger (KIP-74).
        max_bytes: i32 { 4.., default i32::MAX },
        /// 0 = up to the high watermark, 1 = up to the last stable offset.
        isolation_level: i8 { 4.. },
        /// The fetch session id; 0 = no session.
        session_id: i32 { 7.. },
        /// 0 = create a session, -1 = fetch without a session; otherwise the session's next epoch.
        session_epoch: i32 { 7.., default -1 },
        /// In an incremental fetch, only the partitions that were added or changed.
        topics: Vec<FetchTopic> { 4.. },
        /// Partitions to remove from the session.
        forgotten_topics_data: Vec<ForgottenTopic> { 7.. },
        /// The consumer's rack.
        rack_id: String { 11.. },
        /// Ottla's extension: partitions that the follower cannot append to, as when its disk is full.
        stalled_partitions: Vec<StalledPartition> { 15.., tag 10000 },
    }

    struct StalledPartition {
        topic_id: TopicId { 15.. },
        partition: PartitionIndex { 15.. },
        leader_epoch: LeaderEpoch { 15.. },
        /// The fetch offset that the follower cannot get past.
        offset: Offset { 15.. },
    }

    /// The identity of the fetching follower.
    struct ReplicaState {
        /// -1 = a consumer.
        replica_id: BrokerId { 15.. },
        replica_epoch: BrokerEpoch { 15.. },
    }

    struct FetchTopic {
        topic: TopicName { 4..=12 },
        topic_id: TopicId { 13.. },
        partitions: Vec<FetchPartition> { 4.. },
    }

    struct FetchPartition {
        partition: PartitionIndex { 4.. },
        /// -1 skips the leader epoch check.
        current_leader_epoch: LeaderEpoch { 9.. },
        fetch_offset: Offset { 4.. },
        /// The leader epoch of the fetcher's last record; -1 skips the divergence check.
        last_fetched_epoch: LeaderEpoch { 12.. },
        /// The follower's log start offset; -1 from consumers.
        log_start_offset: Offset { 5.., default -1 },
        partition_max_bytes: i32 { 4.. },
        replica_directory_id: DirectoryId { 17.., tag 0 },
        /// The follower's high watermark; -1 = unknown, `i64::MAX` = not reported.
        high_watermark: Offset { 18.., tag 1, default i64::MAX },
    }

    struct ForgottenTopic {
        topic: TopicName { 7..=12 },
        topic_id: TopicId { 13.. },
        partitions: Vec<PartitionIndex> { 7.. },
    }

    /// The records and offsets of each partition.
    response FetchResponse {
        throttle_time_ms: i32 { 4.. },
        error_code: ErrorCode { 7.. },
        /// 0 = no session.
        session_id: i32 { 7.. },
        /// In an incremental fetch, only the partitions that have changed.
        responses: Vec<FetchableTopicResponse> { 4.. },
        /// The endpoints of the brokers in `current_leader`.
        node_endpoints: Vec<NodeEndpoint> { 16.., tag 0 },
    }

    struct FetchableTopicResponse {
        topic: TopicName { 4..=12 },
        topic_id: TopicId { 13.. },
        partitions: Vec<PartitionData> { 4.. },
    }

    struct PartitionData {
        partition_index: PartitionIndex { 4.. },
        error_code: ErrorCode { 4.. },
        high_watermark: Offset { 4.. },
        last_stable_offset: Offset { 4.., default -1 },
        log_start_offset: Offset { 5.., default -1 },
        /// Set if the fetcher's log diverges: the epoch and offset to truncate to.
        diverging_epoch: EpochEndOffset { 12.., tag 0 },
        /// Set with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH.
        current_leader: LeaderIdAndEpoch { 12.., tag 1 },
        /// Used only by Apache Kafka's KRaft quorum.
        snapshot_id: SnapshotId { 12.., tag 2 },
        /// The transactions that a `read_committed` consumer must skip, by first offset.
        aborted_transactions: Option<Vec<AbortedTransaction>> { 4.. },
        /// The replica that the consumer should fetch from; -1 = this broker.
        preferred_read_replica: BrokerId { 11.. },
        /// Whole record batches, as stored in the log.
        records: Option<Bytes> { 4.. },
        /// Ottla's extension, for a replica that a reassignment is adding: a counter of the bytes that
        /// producers have appended on this leader. -1 = not reported.
        produced_bytes: i64 { 15.., tag 10110, default -1 },
        /// Ottla's extension, for a follower: the offset after the last tombstone or transaction marker
        /// that compaction has removed. 0 if that is not above the fetch offset.
        tombstones_removed_before: Offset { 15.., tag 10410 },
        /// Ottla's extension, for a follower whose log starts earlier: the recorded reason for `log_start_offset`.
        /// 0 = none.
        log_start_reason: i8 { 15.., tag 10411 },
        /// Ottla's extension, for a follower: when the records arrived at the partition's leader, at the latest.
        /// -1 = not recorded.
        arrived_at: Timestamp { 15.., tag 10412 },
        /// Ottla's extension, for a follower whose log starts earlier: the first offset that a lowered
        /// retention has removed. The follower moves those records to its trash.
        trashed_from: Offset { 15.., tag 10413 },
        /// The offset after those records.
        trashed_until: Offset { 15.., tag 10414 },
        /// With them: the offset before which DeleteRecords has deleted the records.
        deleted_before: Offset { 15.., tag 10415 },
        /// Ottla's extension, for a follower: set while the topic's settings count as just changed.
        retention_change: RetentionChange { 15.., tag 10416 },
        /// Ottla's extension, with OFFSET_MOVED_TO_TIERED_STORAGE: the offset at which the follower restarts,
        /// and the place of the producer snapshot in the bucket.
        tiered_start: Option<Bytes> { 15.., tag 10450 },
    }

    /// A topic's settings before they became stricter. A replica that was created since learns them this way.
    struct RetentionChange {
        /// -1 if only `uncompacted_end` still counts.
        changed_at: Timestamp { 15.. },
        /// The highest value is no limit.
        retention_ms: i64 { 15.. },
        retention_bytes: i64 { 15.. },
        is_compacted: bool { 15.. },
        ignores_arrival: bool { 15.. },
        /// The records before this offset are from before compaction, and await their first.
        uncompacted_end: Offset { 15.. },
    }

    struct EpochEndOffset {
        epoch: LeaderEpoch { 12.. },
        end_offset: Offset { 12.., default -1 },
    }

    struct LeaderIdAndEpoch {
        leader_id: BrokerId { 12.. },
        leader_epoch: LeaderEpoch { 12.. },
    }

    struct SnapshotId {
        end_offset: Offset { 12.., default -1 },
        epoch: LeaderEpoch { 12.. },
    }

    struct AbortedTransaction {
        producer_id: ProducerId { 4.. },
        first_offset: Offset { 4.. },
    }

    struct NodeEndpoint {
        node_id: BrokerId { 16.. },
        host: String { 16.. },
        port: i32 { 16.. },
        rack: Option<String> { 16.. },
    }
}
