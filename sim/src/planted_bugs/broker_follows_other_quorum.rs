//! A broker uses any controller that has its cluster id.
//!
//! A node that was formatted again as its own quorum has none of the topics. A broker that applies its
//! metadata gives up every log.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::PUBLISHED_PREFIX;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::BrokerFollowsOtherQuorum,
    title: "A broker follows a controller of another quorum",
    tier: Tier::A,
    hunting_ground: "stranger_at_a_controllers_address_stops_no_node",
    properties: &[PUBLISHED_PREFIX],
};
