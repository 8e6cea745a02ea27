//! One follower's report is enough to fence a broker.
//!
//! A broker that the controller cannot reach also has a broken link to one follower. The controller
//! believes that follower, although another one still gets responses, and deposes a leader that is
//! serving its clients. A response to any witness must refute the others' reports.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_FALSE_FAILOVER;

pub(super) const BUG: Definition = Definition {
    bug: Bug::OneWitnessFencesBroker,
    title: "One follower's report fences a responsive broker",
    tier: Tier::Canary,
    scenario: "one_broken_link_deposes_no_leader",
    properties: &[NO_FALSE_FAILOVER],
};
