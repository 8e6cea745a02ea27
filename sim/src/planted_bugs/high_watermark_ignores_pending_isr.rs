//! The high watermark ignores a pending ISR expansion.
//!
//! A leader proposes to add a follower to the ISR. The controller commits the change, but the
//! response is slow. Meanwhile the leader advances its high watermark by the old ISR, so the new
//! member may lack acknowledged records. If the leader dies, the controller can elect that member.
//! A proposed replica must count toward the high watermark until the outcome is known (KIP-497).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, LEADER_COMPLETENESS, REPLICATION_QUORUM_SUPERSET};

pub(super) const BUG: Definition = Definition {
    bug: Bug::HighWatermarkIgnoresPendingIsr,
    title: "The high watermark ignores a pending ISR expansion",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[LEADER_COMPLETENESS, REPLICATION_QUORUM_SUPERSET, ACKED_DURABLE],
};
