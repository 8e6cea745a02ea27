//! A broker follows the controllers of an older generation.
//!
//! If a majority of the old controllers returns, two quorums then elect leaders for one partition.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::PUBLISHED_PREFIX;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::BrokerAcceptsOlderGeneration,
    title: "A broker follows the controllers of an older generation",
    tier: Tier::A,
    hunting_ground: "old_controllers_return_and_stop",
    properties: &[PUBLISHED_PREFIX],
};
