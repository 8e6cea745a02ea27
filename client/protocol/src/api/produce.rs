//! Produce (key 0): appends record batches to partitions.
//!
//! | version | change |
//! |---|---|
//! | 0 to 2 | advertised, never served: see below |
//! | 3 | transactional ids; batches of magic 2 |
//! | 4 | may return KAFKA_STORAGE_ERROR |
//! | 5 | the log start offset in the response |
//! | 7 | zstd (KIP-110) |
//! | 8 | per-record errors in the response (KIP-467) |
//! | 9 | flexible |
//! | 10 | the new leader in the response (KIP-951) |
//! | 11 | may return TRANSACTION_ABORTABLE (KIP-890) |
//! | 12 | producing adds the partition to the transaction (KIP-890) |
//! | 13 | topics by id (KIP-516) |
//!
//! Older versions of librdkafka disable compression if version 0 is not advertised (KAFKA-18659).
//! So the broker advertises it, as Kafka does, and rejects requests at versions 0 to 2.
//!
//! With `acks` 0 there is no response.

use bytes::Bytes;

use crate::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName,
};

crate::api! {
    key Produce, versions 3..=13, advertised 0..=13, flexible 9..;

    /// Appends at most one batch to each partition.
    request ProduceRequest {
        /// Null = not transactional.
        transactional_id: Option<String> { 3.. },
        /// 0 = no response, 1 = wait for the leader's append, -1 = wait for the whole ISR.
        acks: i16 { 3.. },
        /// How long to wait for replication to the ISR.
        timeout_ms: i32 { 3.. },
        topic_data: Vec<TopicProduceData> { 3.. },
    }

    struct TopicProduceData {
        name: TopicName { 3..=12 },
        topic_id: TopicId { 13.. },
        partition_data: Vec<PartitionProduceData> { 3.. },
    }

    struct PartitionProduceData {
        index: PartitionIndex { 3.. },
        /// Record batches, in the log's format.
        records: Option<Bytes> { 3.. },
    }

    /// The result of the append to each partition.
    response ProduceResponse {
        responses: Vec<TopicProduceResponse> { 3.. },
        throttle_time_ms: i32 { 3.. },
        /// The endpoints of the brokers in `current_leader`.
        node_endpoints: Vec<NodeEndpoint> { 10.., tag 0 },
    }

    struct TopicProduceResponse {
        name: TopicName { 3..=12 },
        topic_id: TopicId { 13.. },
        partition_responses: Vec<PartitionProduceResponse> { 3.. },
    }

    struct PartitionProduceResponse {
        index: PartitionIndex { 3.. },
        error_code: ErrorCode { 3.. },
        /// The offset of the first record; -1 on errors.
        base_offset: Offset { 3.. },
        /// -1 unless the topic uses LogAppendTime.
        log_append_time_ms: Timestamp { 3.. },
        log_start_offset: Offset { 5.., default -1 },
        record_errors: Vec<BatchIndexAndErrorMessage> { 8.. },
        error_message: Option<String> { 8.. },
        /// Set with NOT_LEADER_OR_FOLLOWER.
        current_leader: LeaderIdAndEpoch { 10.., tag 0 },
    }

    /// A record that caused its batch to be rejected.
    struct BatchIndexAndErrorMessage {
        /// The record's index in the batch.
        batch_index: i32 { 8.. },
        batch_index_error_message: Option<String> { 8.. },
    }

    struct LeaderIdAndEpoch {
        leader_id: BrokerId { 10.. },
        leader_epoch: LeaderEpoch { 10.. },
    }

    struct NodeEndpoint {
        node_id: BrokerId { 10.. },
        host: String { 10.. },
        port: i32 { 10.. },
        rack: Option<String> { 10.. },
    }
}
