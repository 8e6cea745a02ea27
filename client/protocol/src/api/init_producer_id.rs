//! InitProducerId (key 22): an id and an epoch for an idempotent or transactional producer.
//!
//! | version | change |
//! |---|---|
//! | 1 | the response is sent before throttling (KIP-219) |
//! | 2 | flexible |
//! | 3 | a producer can bump the epoch of its existing id (KIP-360) |
//! | 4 | may return PRODUCER_FENCED |
//! | 5 | may return TRANSACTION_ABORTABLE (KIP-890) |

use crate::{ErrorCode, ProducerEpoch, ProducerId};

crate::api! {
    key InitProducerId, versions 0..=5, flexible 2..;

    /// The first request of a producer.
    request InitProducerIdRequest {
        /// Null = idempotent only.
        transactional_id: Option<String> { 0.. },
        /// The time after which an open transaction is aborted.
        transaction_timeout_ms: i32 { 0.. },
        /// The producer's current id, or -1.
        producer_id: ProducerId { 3.. },
        /// The producer's current epoch, or -1.
        producer_epoch: ProducerEpoch { 3.. },
    }

    /// The assigned producer id and epoch.
    response InitProducerIdResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        producer_id: ProducerId { 0.. },
        producer_epoch: ProducerEpoch { 0.. },
    }
}
