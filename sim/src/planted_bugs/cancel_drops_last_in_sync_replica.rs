//! A cancellation removes the adding replicas although only they are in sync.
//!
//! The original replicas fail during a reassignment, and the adding ones commit further records. The
//! cancellation deletes the only logs that have them.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ISR_RULES;

pub(super) const BUG: Definition = Definition {
    bug: Bug::CancelDropsLastInSyncReplica,
    title: "A cancellation removes the adding replicas although only they are in sync",
    tier: Tier::Canary,
    scenario: "cancellation_waits_for_the_original_replicas",
    properties: &[ISR_RULES],
};
