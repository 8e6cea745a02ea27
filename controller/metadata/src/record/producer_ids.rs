//! The record of producer id allocations.

use protocol::{BrokerEpoch, BrokerId, ProducerId};

protocol::stored! {
    /// Allocates the block of producer ids that ends before `next_producer_id`.
    type 40, versions 0..=0;
    ProducerIdsRecord {
        /// The broker that received the block; -1 in snapshots.
        broker_id: BrokerId { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
        /// The first unallocated id.
        next_producer_id: ProducerId { 0.. },
    }
}
