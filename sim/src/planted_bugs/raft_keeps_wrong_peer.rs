//! A controller keeps its connection to a node that refuses to be the voter at that address.
//!
//! The connection is healthy, so the name is never resolved again, and no leader is elected.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::CONTROLLER_ELECTED;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::RaftKeepsWrongPeer,
    title: "A controller keeps its connection to the wrong voter",
    tier: Tier::A,
    hunting_ground: "nodes_recover_from_swapped_addresses",
    properties: &[CONTROLLER_ELECTED],
};
