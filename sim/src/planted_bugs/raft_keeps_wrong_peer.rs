//! A controller keeps its connection to a node that refuses to be the voter at that address.
//!
//! The connection is healthy, so the name is never resolved again, and no leader is elected.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::CONTROLLER_ELECTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RaftKeepsWrongPeer,
    title: "A controller keeps its connection to the wrong voter",
    tier: Tier::A,
    scenario: "nodes_recover_from_swapped_addresses",
    properties: &[CONTROLLER_ELECTED],
};
