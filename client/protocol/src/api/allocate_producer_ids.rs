//! AllocateProducerIds (key 67): the controller allocates a unique block of producer ids to a
//! broker (KIP-730).
//!
//! | version | change |
//! |---|---|
//! | 0 | initial version |

use crate::{BrokerEpoch, BrokerId, ErrorCode, ProducerId};

crate::api! {
    key AllocateProducerIds, versions 0..=0, flexible 0..;

    /// Requests the next block of producer ids.
    request AllocateProducerIdsRequest {
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
    }

    /// The allocated block.
    response AllocateProducerIdsResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        /// The first producer id in the block.
        producer_id_start: ProducerId { 0.. },
        /// The number of ids in the block.
        producer_id_len: i32 { 0.. },
    }
}
