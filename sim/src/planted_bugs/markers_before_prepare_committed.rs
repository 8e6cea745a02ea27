//! Markers are sent before the outcome is committed.
//!
//! If the coordinator fails, its successor finds the transaction ongoing and aborts it, although
//! some partitions have committed it.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MarkersBeforePrepareCommitted,
    title: "Markers are sent before the outcome is committed",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[MARKERS_MATCH_DECISION],
};
