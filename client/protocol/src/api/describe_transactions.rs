//! DescribeTransactions (key 65): the coordinator's state of transactional ids (KIP-664).

use crate::{
    ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TransactionalId,
};

crate::api! {
    key DescribeTransactions, versions 0..=0, flexible 0..;

    /// Sent to the coordinator of the ids.
    request DescribeTransactionsRequest {
        transactional_ids: Vec<TransactionalId> { 0.. },
    }

    /// One result for each id.
    response DescribeTransactionsResponse {
        throttle_time_ms: i32 { 0.. },
        transaction_states: Vec<TransactionState> { 0.. },
    }

    struct TransactionState {
        error_code: ErrorCode { 0.. },
        transactional_id: TransactionalId { 0.. },
        /// The state's name, such as `Ongoing`.
        transaction_state: String { 0.. },
        transaction_timeout_ms: i32 { 0.. },
        transaction_start_time_ms: Timestamp { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        /// The partitions of the transaction, until it is complete.
        topics: Vec<TopicData> { 0.. },
    }

    struct TopicData {
        topic: TopicName { 0.. },
        partitions: Vec<PartitionIndex> { 0.. },
    }
}
