//! WriteTxnMarkers (key 27): appends commit or abort markers to partitions.
//!
//! | version | change |
//! |---|---|
//! | 2 | the transaction protocol of each marker (KIP-1228) |

use crate::{
    ErrorCode, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicName,
};

crate::api! {
    key WriteTxnMarkers, versions 1..=2, flexible 1..;

    /// Sent to partition leaders by a transaction coordinator, or by an operator who aborts a
    /// hanging transaction.
    request WriteTxnMarkersRequest {
        markers: Vec<WritableTxnMarker> { 1.. },
    }

    struct WritableTxnMarker {
        producer_id: ProducerId { 1.. },
        producer_epoch: ProducerEpoch { 1.. },
        /// False = abort.
        transaction_result: bool { 1.. },
        topics: Vec<WritableTxnMarkerTopic> { 1.. },
        /// The leader epoch of the coordinator's `__transaction_state` partition.
        coordinator_epoch: i32 { 1.. },
        /// 2 = the producer epoch was bumped for this marker; 0 or 1 = it may not have been.
        transaction_version: i8 { 2.. },
        /// Ottla's extension: a number that increases with each attempt at a protocol 1 marker,
        /// by which the leader recognises a late duplicate; -1 = none.
        sequence: i64 { 2.., tag 10000, default -1 },
        /// Ottla's extension: for each of `topics`, the id that the sender knows by its name; empty = any.
        expected_topic_ids: Vec<TopicId> { 2.., tag 10001 },
        /// Ottla's extension: the id of `__transaction_state`.
        coordinator_topic_id: TopicId { 2.., tag 10002 },
        /// Ottla's extension: the coordinator's partition of that topic.
        coordinator_partition: PartitionIndex { 2.., tag 10003 },
    }

    struct WritableTxnMarkerTopic {
        name: TopicName { 1.. },
        partition_indexes: Vec<PartitionIndex> { 1.. },
        /// Ottla's extension: for a marker with a `sequence`, the leader epoch of each partition.
        leader_epochs: Vec<LeaderEpoch> { 2.., tag 10000 },
    }

    /// One result for each partition of each marker.
    response WriteTxnMarkersResponse {
        markers: Vec<WritableTxnMarkerResult> { 1.. },
    }

    struct WritableTxnMarkerResult {
        producer_id: ProducerId { 1.. },
        topics: Vec<WritableTxnMarkerTopicResult> { 1.. },
    }

    struct WritableTxnMarkerTopicResult {
        name: TopicName { 1.. },
        partitions: Vec<WritableTxnMarkerPartitionResult> { 1.. },
    }

    struct WritableTxnMarkerPartitionResult {
        partition_index: PartitionIndex { 1.. },
        error_code: ErrorCode { 1.. },
    }
}
