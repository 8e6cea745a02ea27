//! A broker adds the ACLs of a snapshot to those that it had.
//!
//! A snapshot has no record of a removal. A broker that was cut off during a revocation, and catches
//! up from a snapshot, keeps the revoked ACL in force until it restarts.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ACLS_ENFORCED, PUBLISHED_PREFIX};

pub(super) const BUG: Definition = Definition {
    bug: Bug::SnapshotKeepsRevokedAcls,
    title: "A broker keeps revoked ACLs across a snapshot",
    tier: Tier::Canary,
    scenario: "revoked_acl_stays_revoked",
    properties: &[PUBLISHED_PREFIX, ACLS_ENFORCED],
};
