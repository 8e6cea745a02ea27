//! AllocateProducerIds: hands out disjoint blocks of producer ids to brokers.

use protocol::{
    ErrorCode, ProducerId,
    api::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
};

use super::Decision;
use crate::{ClusterImage, record::ProducerIdsRecord};

/// The number of ids in a block, as in Kafka. Unused ids are lost when the broker stops.
const BLOCK_LENGTH: i32 = 1000;

impl ClusterImage {
    /// Allocates the next block of producer ids to a broker.
    pub fn allocate_producer_ids(
        &self,
        request: &AllocateProducerIdsRequest,
    ) -> Decision<AllocateProducerIdsResponse> {
        let reject = |error_code| {
            let default = AllocateProducerIdsResponse::default();
            Decision::unchanged(AllocateProducerIdsResponse { error_code, ..default })
        };
        if let Err(error_code) = self.check_broker_epoch(request.broker_id, request.broker_epoch) {
            return reject(error_code);
        }
        let start = self.next_producer_id();
        let Some(next) = start.0.checked_add(i64::from(BLOCK_LENGTH)) else {
            return reject(ErrorCode::UnknownServerError);
        };
        let record = ProducerIdsRecord {
            broker_id: request.broker_id,
            broker_epoch: request.broker_epoch,
            next_producer_id: ProducerId(next),
        };
        let response = AllocateProducerIdsResponse {
            producer_id_start: start,
            producer_id_len: BLOCK_LENGTH,
            ..AllocateProducerIdsResponse::default()
        };
        Decision { records: vec![record.into()], response }
    }
}

#[cfg(test)]
mod tests;
