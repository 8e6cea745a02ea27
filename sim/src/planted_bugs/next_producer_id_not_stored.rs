//! The producer ids of an epoch overflow are not stored.
//!
//! The producer has received its new id, but the next coordinator knows only the old one and
//! refuses every request (KAFKA-20310).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TRANSACTIONS_COMPLETE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::NextProducerIdNotStored,
    title: "The producer ids of an epoch overflow are not stored",
    tier: Tier::A,
    scenario: "epoch_overflow_survives_coordinator_failover",
    properties: &[TRANSACTIONS_COMPLETE],
};
