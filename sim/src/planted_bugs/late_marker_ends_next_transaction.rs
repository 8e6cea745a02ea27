//! A late protocol 1 marker ends the next transaction.
//!
//! In protocol 1 the duplicate of a marker has the producer epoch and the coordinator epoch of the
//! next transaction. The leader must recognise it by the tagged fields that an Ottla coordinator
//! adds.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LateMarkerEndsNextTransaction,
    title: "A late protocol 1 marker ends the next transaction",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[MARKERS_MATCH_DECISION],
};
