//! EndTxn (key 26): commits or aborts a transaction.
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | may return PRODUCER_FENCED |
//! | 3 | flexible |
//! | 4 | may return TRANSACTION_ABORTABLE (KIP-890) |
//! | 5 | transaction protocol 2: every transaction ends with an epoch bump (KIP-890) |

use crate::{ErrorCode, ProducerEpoch, ProducerId, TransactionalId};

crate::api! {
    key EndTxn, versions 0..=5, flexible 3..;

    /// Sent to the transaction coordinator.
    request EndTxnRequest {
        transactional_id: TransactionalId { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        /// False = abort.
        committed: bool { 0.. },
    }

    /// Sent once the outcome is durable, which may be before the markers are written.
    response EndTxnResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        /// The producer id for the next transaction.
        producer_id: ProducerId { 5.. },
        /// The producer epoch for the next transaction.
        producer_epoch: ProducerEpoch { 5.. },
    }
}
