//! A late protocol 2 marker ends the next transaction.
//!
//! A protocol 2 marker carries the epoch of the producer's next transaction. Once that is open, a
//! marker of the same epoch is late and must be refused (KAFKA-19446).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::EqualEpochMarkerEndsTransaction,
    title: "A late protocol 2 marker ends the next transaction",
    tier: Tier::A,
    scenario: "late_marker_does_not_end_next_transaction_in_protocol_2",
    properties: &[MARKERS_MATCH_DECISION],
};
