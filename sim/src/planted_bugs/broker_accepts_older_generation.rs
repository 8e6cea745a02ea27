//! A broker follows the controllers of an older generation.
//!
//! If a majority of the old controllers returns, two quorums then elect leaders for one partition.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::PUBLISHED_PREFIX;

pub(super) const BUG: Definition = Definition {
    bug: Bug::BrokerAcceptsOlderGeneration,
    title: "A broker follows the controllers of an older generation",
    tier: Tier::A,
    scenario: "old_controllers_return_and_stop",
    properties: &[PUBLISHED_PREFIX],
};
