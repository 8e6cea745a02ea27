//! Markers are sent before the outcome is committed.
//!
//! If the coordinator fails, its successor finds the transaction ongoing and aborts it, although
//! some partitions have committed it.

use protocol::Bug;

use super::{TRANSACTION_SWARM, PlantedBug, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::MarkersBeforePrepareCommitted,
    title: "Markers are sent before the outcome is committed",
    tier: Tier::A,
    hunting_ground: TRANSACTION_SWARM,
    properties: &[MARKERS_MATCH_DECISION],
};
