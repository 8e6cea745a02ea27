//! A leader shrinks its ISR before the controller commits the change.
//!
//! An isolated leader removes its silent followers from its local ISR. Its high watermark then
//! advances to its log end offset, and it acknowledges records that it alone has. Meanwhile the
//! controller elects another ISR member. When the network heals, the old leader truncates the
//! acknowledged records. Until the controller confirms a change, the leader must wait for a
//! superset of the controller's ISR (KIP-497).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, HIGH_WATERMARK_BOUNDS, LEADER_COMPLETENESS, LOG_MATCHING, REPLICATION_QUORUM_SUPERSET};

pub(super) const BUG: Definition = Definition {
    bug: Bug::ShrinkIsrBeforeCommit,
    title: "A leader shrinks its ISR before the controller commits the change",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[REPLICATION_QUORUM_SUPERSET, ACKED_DURABLE, HIGH_WATERMARK_BOUNDS, LEADER_COMPLETENESS, LOG_MATCHING],
};
