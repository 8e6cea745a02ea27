//! A marker that failed counts as written.
//!
//! The coordinator completes a transaction that is still open in a partition. It hangs there, or
//! takes the outcome of the producer's next transaction.

use protocol::Bug;

use super::{TRANSACTION_SWARM, PlantedBug, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::MarkerSenderGivesUp,
    title: "A marker that failed counts as written",
    tier: Tier::A,
    hunting_ground: TRANSACTION_SWARM,
    properties: &[MARKERS_MATCH_DECISION],
};
