//! A coordinator serves OffsetFetch while its lease lasts.
//!
//! Only fencing waits for the lease. A reassignment moves the coordinator at once, so one that has
//! not received the metadata returns offsets that its successor has replaced.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::COMMITTED_OFFSET_DURABLE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::OffsetFetchTrustsLease,
    title: "A coordinator that was moved serves offsets until its lease ends",
    tier: Tier::Canary,
    scenario: "moved_coordinator_serves_no_stale_offsets",
    properties: &[COMMITTED_OFFSET_DURABLE],
};
