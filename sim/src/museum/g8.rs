//! A static member's old process goes on beside the new one.
//!
//! A static member keeps its place over a restart: the new process names the same instance, and gets a
//! member id of its own. If it's given the old one's, the coordinator can't tell them apart any more, and
//! an old process that was only frozen reads and commits the same partitions as the new one. The first
//! that names the instance has to fence all before it (KIP-345).

use protocol::Bug;

use super::{Exhibit, GROUP_SWARM, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::StaticMemberNotFenced,
    title: "A static member's old process goes on beside the new one",
    tier: Tier::A,
    hunting_ground: GROUP_SWARM,
    properties: &["G2", "G1"],
};
