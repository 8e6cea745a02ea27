//! A restarted controller authorizes with the ACLs in its store.
//!
//! A controller rebuilds its image from its own log before it hears from the quorum. If an ACL was
//! revoked while it was down, its holder can use this controller until it has caught up, which takes
//! as long as the controller is cut off.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ACLS_ENFORCED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ControllerServesStoredAcls,
    title: "A restarted controller authorizes with its stored ACLs",
    tier: Tier::Canary,
    scenario: "node_serves_only_super_users_until_acls_are_loaded",
    properties: &[ACLS_ENFORCED],
};
