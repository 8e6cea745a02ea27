//! Mirrored batches leave producer state.
//!
//! A local producer with the same id is fenced, or its batch is dropped as a duplicate.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::MIRROR_STOPS_CLEANLY;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MirrorKeepsProducerState,
    title: "mirrored batches leave producer state",
    tier: Tier::Canary,
    scenario: "failover_aborts_copied_transactions",
    properties: &[MIRROR_STOPS_CLEANLY],
};
