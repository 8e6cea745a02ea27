//! DescribeProducers (key 61): the producer state of partitions (KIP-664).

use crate::{ErrorCode, Offset, PartitionIndex, ProducerId, Sequence, Timestamp, TopicName};

crate::api! {
    key DescribeProducers, versions 0..=0, flexible 0..;

    /// Sent to any replica of the partitions.
    request DescribeProducersRequest {
        topics: Vec<TopicRequest> { 0.. },
    }

    struct TopicRequest {
        name: TopicName { 0.. },
        partition_indexes: Vec<PartitionIndex> { 0.. },
    }

    /// The producers of each partition.
    response DescribeProducersResponse {
        throttle_time_ms: i32 { 0.. },
        topics: Vec<TopicResponse> { 0.. },
    }

    struct TopicResponse {
        name: TopicName { 0.. },
        partitions: Vec<PartitionResponse> { 0.. },
    }

    struct PartitionResponse {
        partition_index: PartitionIndex { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        active_producers: Vec<ProducerState> { 0.. },
    }

    struct ProducerState {
        producer_id: ProducerId { 0.. },
        /// A `ProducerEpoch`, in 32 bits.
        producer_epoch: i32 { 0.. },
        last_sequence: Sequence { 0.. },
        last_timestamp: Timestamp { 0.. },
        /// The coordinator epoch of the producer's last marker; -1 = none.
        coordinator_epoch: i32 { 0.. },
        /// The first offset of the open transaction; -1 = none.
        current_txn_start_offset: Offset { 0.., default Offset(-1) },
    }
}
