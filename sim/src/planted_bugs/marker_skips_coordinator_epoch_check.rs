//! A partition accepts a deposed coordinator's marker.
//!
//! A deposed coordinator still sends the markers of a transaction that its successor has completed.
//! In protocol 1 only the coordinator epoch keeps them from ending the producer's next transaction.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MarkerSkipsCoordinatorEpochCheck,
    title: "A partition accepts a deposed coordinator's marker",
    tier: Tier::A,
    scenario: "marker_of_deposed_coordinator_is_refused",
    properties: &[MARKERS_MATCH_DECISION],
};
