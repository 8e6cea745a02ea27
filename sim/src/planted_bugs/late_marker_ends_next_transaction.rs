//! A late protocol 1 marker ends the next transaction.
//!
//! In protocol 1 the duplicate of a marker has the producer epoch and the coordinator epoch of the
//! next transaction. The leader must recognise it by the tagged fields that an Ottla coordinator
//! adds.

use protocol::Bug;

use super::{TRANSACTION_SWARM, PlantedBug, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::LateMarkerEndsNextTransaction,
    title: "A late protocol 1 marker ends the next transaction",
    tier: Tier::A,
    hunting_ground: TRANSACTION_SWARM,
    properties: &[MARKERS_MATCH_DECISION],
};
