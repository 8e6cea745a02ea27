//! A broker uses any controller that has its cluster id.
//!
//! A node that was formatted again as its own quorum has none of the topics. A broker that applies its
//! metadata gives up every log.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::PUBLISHED_PREFIX;

pub(super) const BUG: Definition = Definition {
    bug: Bug::BrokerFollowsOtherQuorum,
    title: "A broker follows a controller of another quorum",
    tier: Tier::A,
    scenario: "stranger_at_a_controllers_address_stops_no_node",
    properties: &[PUBLISHED_PREFIX],
};
