//! The records of `__transaction_state`, in Kafka's key and value formats. The latest record of a
//! transactional id wins, and a null value is a tombstone.
//!
//! | value version | change |
//! |---|---|
//! | 1 | flexible; the producer ids around an epoch overflow, and the client's protocol (KIP-890) |

use crate::{PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TransactionalId};

crate::versioned! {
    versions 0..=0, flexible never;

    message TransactionLogKey {
        transactional_id: TransactionalId { 0.. },
    }
}

crate::versioned! {
    versions 0..=1, flexible 1..;

    message TransactionLogValue {
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        transaction_timeout_ms: i32 { 0.. },
        /// 0 = Empty, 1 = Ongoing, 2 = PrepareCommit, 3 = PrepareAbort, 4 = CompleteCommit,
        /// 5 = CompleteAbort.
        transaction_status: i8 { 0.. },
        /// Null in the Empty state.
        transaction_partitions: Option<Vec<PartitionsSchema>> { 0.. },
        transaction_last_update_timestamp_ms: Timestamp { 0.. },
        transaction_start_timestamp_ms: Timestamp { 0.. },
        /// The producer id before the last epoch overflow; -1 = none.
        previous_producer_id: ProducerId { 1.., tag 0 },
        /// The producer id to use once this transaction is complete; -1 = the current one.
        next_producer_id: ProducerId { 1.., tag 1 },
        /// The transaction protocol of the request that caused this record.
        client_transaction_version: i16 { 1.., tag 2 },
        /// Ottla's extension, which Kafka skips: the epoch before the last bump, by which a
        /// retried request is recognised after a coordinator failover; -1 = none.
        last_producer_epoch: ProducerEpoch { 1.., tag 10000 },
    }

    struct PartitionsSchema {
        topic: TopicName { 0.. },
        partition_ids: Vec<PartitionIndex> { 0.. },
    }
}
