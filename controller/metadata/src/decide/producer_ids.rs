//! AllocateProducerIds: hands out disjoint blocks of producer ids to brokers.
//!
//! A producer keeps its id when its address comes to lead to another cluster, or to one whose disks
//! were rolled back. If a second producer gets that id there, a partition drops the batches of one
//! as duplicates of the other's. The ids of a lost cluster are unknown, so ours are random: they
//! start at a random place above those that are counted from 0, and each block lies a random
//! distance after the last. They only increase, on which the trash relies.

use protocol::{
    ErrorCode, ProducerId, Uuid,
    api::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
    bug,
};

use super::Decision;
use crate::{ClusterImage, record::ProducerIdsRecord};

/// The number of ids in a block, as in Kafka. Unused ids are lost when the broker stops.
const BLOCK_LENGTH: i32 = 1000;

/// Kafka and releases before 0.4.0 count from 0, and stay below this id.
const COUNTED_END: i64 = 100_000_000_000_000;

/// The number of places at which a cluster's range can start. Ids stay far below 2^53, from which
/// many readers of JSON round a number.
const RANGE_STARTS: i64 = 100_000_000_000_000;

/// The limit on the distance between two blocks.
const BLOCK_GAP_MAX: i64 = 1_000_000_000;

impl ClusterImage {
    /// Allocates the next block of producer ids to a broker.
    pub fn allocate_producer_ids(
        &self,
        request: &AllocateProducerIdsRequest,
        random: Uuid,
    ) -> Decision<AllocateProducerIdsResponse> {
        let reject = |error_code| {
            let default = AllocateProducerIdsResponse::default();
            Decision::unchanged(AllocateProducerIdsResponse { error_code, ..default })
        };
        if let Err(error_code) = self.check_broker_epoch(request.broker_id, request.broker_epoch) {
            return reject(error_code);
        }

        let unallocated = self.next_producer_id();
        let gap = if bug!(ClustersShareProducerIds) { 0 } else { below(BLOCK_GAP_MAX, random) };
        let start = new_range(unallocated, ProducerId(0), random)
            .unwrap_or_else(|| ProducerId(unallocated.0.saturating_add(gap)));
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

    /// Whether a broker must drop the rest of a block, because it was counted from 0 and the cluster
    /// has a range of its own by now.
    #[must_use]
    pub fn has_left_producer_id(&self, id: ProducerId) -> bool {
        id.0 < COUNTED_END && self.next_producer_id().0 >= COUNTED_END
    }

    /// The record that gives the cluster a range of its own before it takes over topics. Brokers may
    /// still hold blocks from a controller of an earlier release.
    pub(super) fn own_producer_id_range(&self, random: Uuid) -> Option<ProducerIdsRecord> {
        let next_producer_id = new_range(self.next_producer_id(), ProducerId(0), random)?;
        Some(ProducerIdsRecord { next_producer_id, ..ProducerIdsRecord::default() })
    }
}

/// The start of a new range, if `unallocated` is counted from 0 or is below `floor`.
pub(super) fn new_range(
    unallocated: ProducerId,
    floor: ProducerId,
    random: Uuid,
) -> Option<ProducerId> {
    if bug!(ClustersShareProducerIds) {
        return (unallocated < floor).then_some(floor);
    }

    let floor = floor.0.max(COUNTED_END);
    (unallocated.0 < floor).then(|| ProducerId(floor.saturating_add(below(RANGE_STARTS, random))))
}

/// A number in `0..limit`.
fn below(limit: i64, random: Uuid) -> i64 {
    let number = i128::from_be_bytes(random.0).rem_euclid(limit.into());
    i64::try_from(number).expect("the remainder is below the limit")
}

#[cfg(test)]
mod tests;
