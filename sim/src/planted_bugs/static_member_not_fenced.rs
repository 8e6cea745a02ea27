//! A static member's old process is not fenced.
//!
//! A restarted static member joins with the same `group.instance.id` and must get a new member id.
//! If it gets the old one, the coordinator cannot distinguish the two processes, and an old process
//! that was only paused consumes and commits the same partitions. A join with the instance id must
//! fence all earlier processes (KIP-345).

use protocol::Bug;

use super::{GROUP_SWARM, Definition, Tier};
use crate::property::{COMMIT_FENCING, ONE_PARTITION_OWNER};

pub(super) const BUG: Definition = Definition {
    bug: Bug::StaticMemberNotFenced,
    title: "A static member's old process is not fenced",
    tier: Tier::A,
    scenario: GROUP_SWARM,
    properties: &[COMMIT_FENCING, ONE_PARTITION_OWNER],
};
