//! A broker keeps the log of a replica that a reassignment removed.
//!
//! No record is lost, but moving partitions off a full broker frees no space.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::DELETION_COMPLETES;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::RemovedReplicaKeepsLog,
    title: "A broker keeps the log of a replica that a reassignment removed",
    tier: Tier::Canary,
    hunting_ground: "removed_replica_is_deleted_and_can_return",
    properties: &[DELETION_COMPLETES],
};
