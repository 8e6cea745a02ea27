//! A broker keeps the log of a replica that a reassignment removed.
//!
//! No record is lost, but moving partitions off a full broker frees no space.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::DELETION_COMPLETES;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RemovedReplicaKeepsLog,
    title: "A broker keeps the log of a replica that a reassignment removed",
    tier: Tier::Canary,
    scenario: "removed_replica_is_deleted_and_can_return",
    properties: &[DELETION_COMPLETES],
};
