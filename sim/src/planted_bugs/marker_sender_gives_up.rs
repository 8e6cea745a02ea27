//! A marker that failed counts as written.
//!
//! The coordinator completes a transaction that is still open in a partition. It hangs there, or
//! takes the outcome of the producer's next transaction.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::MARKERS_MATCH_DECISION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MarkerSenderGivesUp,
    title: "A marker that failed counts as written",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[MARKERS_MATCH_DECISION],
};
