//! A broker adds the ACLs of a snapshot to those that it had.
//!
//! A snapshot has no record of a removal. A broker that was cut off during a revocation, and catches
//! up from a snapshot, keeps the revoked ACL in force until it restarts.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{ACLS_ENFORCED, PUBLISHED_PREFIX};

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::SnapshotKeepsRevokedAcls,
    title: "A broker keeps revoked ACLs across a snapshot",
    tier: Tier::Canary,
    hunting_ground: "revoked_acl_stays_revoked",
    properties: &[PUBLISHED_PREFIX, ACLS_ENFORCED],
};
