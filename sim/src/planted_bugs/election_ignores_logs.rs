//! An election without a complete replica ignores the logs.
//!
//! The last known leader may have lost more to a power loss than the others. As the leader it makes them
//! truncate their copies.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::BEST_COPY_LEADS;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ElectionIgnoresLogs,
    title: "An election without a complete replica ignores the logs",
    tier: Tier::A,
    scenario: "most_complete_log_leads_after_power_loss",
    properties: &[BEST_COPY_LEADS],
};
