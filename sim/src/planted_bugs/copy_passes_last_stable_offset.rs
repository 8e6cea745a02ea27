//! A leader copies a segment that ends above the last stable offset.
//!
//! The segment's index cannot list a transaction that is aborted later, so its records count as committed.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::REMOTE_LOG_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::CopyPassesLastStableOffset,
    title: "a leader copies a segment that ends above the last stable offset",
    tier: Tier::A,
    scenario: "tiered_transaction_swarm",
    properties: &[REMOTE_LOG_COMMITTED],
};
