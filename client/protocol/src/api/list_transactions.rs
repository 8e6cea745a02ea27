//! ListTransactions (key 66): the transactional ids that one broker coordinates (KIP-664).
//!
//! | version | change |
//! |---|---|
//! | 1 | a filter by duration (KIP-994) |
//! | 2 | a filter by regular expression (KIP-1152) |

use crate::{ErrorCode, PartitionIndex, ProducerId, Timestamp, TransactionalId};

crate::api! {
    key ListTransactions, versions 0..=2, flexible 0..;

    /// An id is listed if it passes every filter.
    request ListTransactionsRequest {
        /// State names; empty = all.
        state_filters: Vec<String> { 0.. },
        /// Empty = all.
        producer_id_filters: Vec<ProducerId> { 0.. },
        /// Lists transactions that began more than this many milliseconds ago; negative = all.
        duration_filter: i64 { 1.., default -1 },
        /// A regular expression for the whole id; null or empty = all.
        transactional_id_pattern: Option<String> { 2.. },
        /// Ottla's extension, for a broker that relies on a complete list: the request fails unless the
        /// receiver coordinates these partitions of `__transaction_state`. It needs ClusterAction.
        coordinator_partitions: Vec<PartitionIndex> { 2.., tag 10000 },
    }

    /// The matching ids.
    response ListTransactionsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        /// The state filters that name no state.
        unknown_state_filters: Vec<String> { 0.. },
        transaction_states: Vec<TransactionState> { 0.. },
    }

    struct TransactionState {
        transactional_id: TransactionalId { 0.. },
        producer_id: ProducerId { 0.. },
        /// The state's name, such as `Ongoing`.
        transaction_state: String { 0.. },
        /// Ottla's extension: the transaction's start time, if the request has `coordinator_partitions`.
        started_at: Timestamp { 2.., tag 10000 },
    }
}
