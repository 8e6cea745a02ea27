//! A reassignment completes before its adding replicas are in the ISR.
//!
//! The removing replicas delete their logs while the adding ones are still copying. The committed
//! records are then on fewer brokers than before, and one more failure can lose them.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ISR_RULES;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ReassignmentCompletesEarly,
    title: "A reassignment completes before its adding replicas are in the ISR",
    tier: Tier::Canary,
    scenario: "reassignment_survives_a_crash_at_any_stage",
    properties: &[ISR_RULES],
};
