//! A log that ends below its recovery point stays eligible.
//!
//! A clean shutdown keeps the replica in the ELR, although its files were lost afterwards.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ACKED_DURABLE, LEADER_COMPLETENESS};

pub(super) const BUG: Definition = Definition {
    bug: Bug::ShortLogStaysEligible,
    title: "A log that ends below its recovery point stays eligible",
    tier: Tier::A,
    scenario: "shortened_log_does_not_lead_after_a_clean_stop",
    properties: &[ACKED_DURABLE, LEADER_COMPLETENESS],
};
