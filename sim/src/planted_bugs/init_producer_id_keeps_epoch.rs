//! InitProducerId does not fence the previous producer.
//!
//! Two instances of a transactional id then have the same epoch. The zombie goes on committing, and
//! its records mix with those of its successor.

use protocol::Bug;

use super::{TRANSACTION_SWARM, PlantedBug, Tier};
use crate::property::{PRODUCER_FENCING, LOG_ORDER};

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::InitProducerIdKeepsEpoch,
    title: "InitProducerId does not fence the previous producer",
    tier: Tier::A,
    hunting_ground: TRANSACTION_SWARM,
    properties: &[PRODUCER_FENCING, LOG_ORDER],
};
