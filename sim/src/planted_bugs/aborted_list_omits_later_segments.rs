//! The aborted list omits markers in later segments.
//!
//! An abort is indexed in the segment of its marker. A fetch that searches only the segment that it
//! reads misses every transaction that spans a roll.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::READ_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::AbortedListOmitsLaterSegments,
    title: "The aborted list omits markers in later segments",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED],
};
