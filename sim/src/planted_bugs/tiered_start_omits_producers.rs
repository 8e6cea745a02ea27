//! A replica that starts at the tiered offset has no producer state.
//!
//! As leader it would accept duplicates, and overlook open transactions.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERED_PRODUCERS_MATCH;

pub(super) const BUG: Definition = Definition {
    bug: Bug::TieredStartOmitsProducers,
    title: "a replica that starts at the tiered offset has no producer state",
    tier: Tier::A,
    scenario: "new_replica_starts_at_the_tiered_offset",
    properties: &[TIERED_PRODUCERS_MATCH],
};
