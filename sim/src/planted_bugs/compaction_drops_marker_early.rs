//! Compaction removes a marker before its records.
//!
//! Without its marker, a transaction's remaining records seem open, or take the outcome of the
//! producer's next transaction. A marker must stay for as long as any of them does.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::{READ_COMMITTED, REPLICAS_CONVERGE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::CompactionDropsMarkerEarly,
    title: "Compaction removes a marker before its records",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED, REPLICAS_CONVERGE],
};
