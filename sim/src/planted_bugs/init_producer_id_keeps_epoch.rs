//! InitProducerId does not fence the previous producer.
//!
//! Two instances of a transactional id then have the same epoch. The zombie goes on committing, and
//! its records mix with those of its successor.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::{PRODUCER_FENCING, LOG_ORDER};

pub(super) const BUG: Definition = Definition {
    bug: Bug::InitProducerIdKeepsEpoch,
    title: "InitProducerId does not fence the previous producer",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[PRODUCER_FENCING, LOG_ORDER],
};
