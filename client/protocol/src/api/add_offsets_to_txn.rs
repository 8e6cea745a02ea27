//! AddOffsetsToTxn (key 25): adds a group's `__consumer_offsets` partition to a transaction.
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | may return PRODUCER_FENCED |
//! | 3 | flexible |
//! | 4 | may return TRANSACTION_ABORTABLE (KIP-890) |

use crate::{ErrorCode, GroupId, ProducerEpoch, ProducerId, TransactionalId};

crate::api! {
    key AddOffsetsToTxn, versions 0..=4, flexible 3..;

    /// Sent to the transaction coordinator before a TxnOffsetCommit below version 5.
    request AddOffsetsToTxnRequest {
        transactional_id: TransactionalId { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
        group_id: GroupId { 0.. },
    }

    /// Whether the partition was added.
    response AddOffsetsToTxnResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
    }
}
