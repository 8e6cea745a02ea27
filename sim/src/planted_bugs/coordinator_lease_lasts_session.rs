//! A coordinator's lease still assumes the full broker session.
//!
//! The controller fences an isolated broker within seconds, and its successor rebalances the groups.
//! The old coordinator trusts its last confirmation for a whole session, and keeps responding to their
//! heartbeats. A lease must end before the earliest time at which its holder can be replaced.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ONE_COORDINATOR;

pub(super) const BUG: Definition = Definition {
    bug: Bug::CoordinatorLeaseLastsSession,
    title: "A coordinator's lease outlasts its early fencing",
    tier: Tier::Canary,
    scenario: "coordinator_lease_ends_before_early_fencing",
    properties: &[ONE_COORDINATOR],
};
