//! A new coordinator serves requests before it has loaded its partition.
//!
//! The new leader of an offsets partition has all committed records, but its high watermark lags
//! for a moment. State loaded up to that offset lacks the last commits, so OffsetFetch returns an
//! older offset or none, and the member resets its position. The coordinator must first load up to
//! its log end offset at the time of its election.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{COMMITTED_OFFSET_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::CoordinatorServesBeforeLoad,
    title: "A new coordinator serves requests before it has loaded its partition",
    tier: Tier::A,
    scenario: "new_coordinator_loads_before_serving",
    properties: &[COMMITTED_OFFSET_DURABLE],
};
