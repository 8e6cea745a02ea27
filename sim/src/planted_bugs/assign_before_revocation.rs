//! A partition is assigned before its owner has revoked it.
//!
//! The coordinator assigns a partition to its new owner at once. The old owner keeps consuming
//! until its next heartbeat, so two healthy members process the same records (KAFKA-16147). A
//! partition is free only after its owner has acknowledged the revocation.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{COMMIT_FENCING, ONE_PARTITION_OWNER};

pub(super) const BUG: Definition = Definition {
    bug: Bug::AssignBeforeRevocation,
    title: "A partition is assigned before its owner has revoked it",
    tier: Tier::A,
    scenario: "partition_has_one_owner_across_rebalances",
    properties: &[ONE_PARTITION_OWNER, COMMIT_FENCING],
};
