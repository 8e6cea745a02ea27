//! The leader of a read-only mirror topic writes the markers of a local coordinator.
//!
//! The marker takes the offset of the source's next record, and may end a copied transaction.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::MIRROR_READ_ONLY;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MirrorAcceptsLocalMarkers,
    title: "the leader of a read-only mirror topic writes the markers of a local coordinator",
    tier: Tier::Canary,
    scenario: "failover_aborts_copied_transactions",
    properties: &[MIRROR_READ_ONLY],
};
