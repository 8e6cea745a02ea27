//! AddPartitionsToTxn (key 24): adds partitions to a transaction, or verifies that they were added.
//!
//! Producers send versions 0 to 3. Partition leaders send the later ones.
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | may return PRODUCER_FENCED |
//! | 3 | flexible |
//! | 4 | several transactions, and verification (KIP-890) |
//! | 5 | may return TRANSACTION_ABORTABLE (KIP-890) |

use crate::{ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, TopicName, TransactionalId};

crate::api! {
    key AddPartitionsToTxn, versions 0..=5, flexible 3..;

    /// Sent to the transaction coordinator before a transaction's first write to a partition.
    request AddPartitionsToTxnRequest {
        transactions: Vec<AddPartitionsToTxnTransaction> { 4.. },
        v3_and_below_transactional_id: TransactionalId { 0..=3 },
        v3_and_below_producer_id: ProducerId { 0..=3 },
        v3_and_below_producer_epoch: ProducerEpoch { 0..=3 },
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic> { 0..=3 },
    }

    struct AddPartitionsToTxnTransaction {
        transactional_id: TransactionalId { 4.. },
        producer_id: ProducerId { 4.. },
        producer_epoch: ProducerEpoch { 4.. },
        /// Whether to check that the partitions are in the transaction, instead of adding them.
        verify_only: bool { 4.. },
        topics: Vec<AddPartitionsToTxnTopic> { 4.. },
    }

    struct AddPartitionsToTxnTopic {
        name: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }

    /// One result for each partition.
    response AddPartitionsToTxnResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 4.. },
        results_by_transaction: Vec<AddPartitionsToTxnResult> { 4.. },
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult> { 0..=3 },
    }

    struct AddPartitionsToTxnResult {
        transactional_id: TransactionalId { 4.. },
        topic_results: Vec<AddPartitionsToTxnTopicResult> { 4.. },
    }

    struct AddPartitionsToTxnTopicResult {
        name: TopicName { 0.. },
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult> { 0.. },
    }

    struct AddPartitionsToTxnPartitionResult {
        partition_index: PartitionIndex { 0.. },
        partition_error_code: ErrorCode { 0.. },
    }
}
