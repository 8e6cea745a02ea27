//! A follower joins the ISR before it reaches the epoch's start offset.
//!
//! A new leader starts with the stale high watermark that it had as a follower. Committed records
//! may lie between that offset and the start of its epoch. A replica that joins the ISR at the
//! stale high watermark lacks them, and can be elected when the leader dies. It must also reach the
//! start offset of the leader's epoch (KAFKA-7128).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, LEADER_COMPLETENESS, REPLICATION_QUORUM_SUPERSET};

pub(super) const BUG: Definition = Definition {
    bug: Bug::ExpandIsrBeforeEpochStart,
    title: "A follower joins the ISR before it reaches the epoch's start offset",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[REPLICATION_QUORUM_SUPERSET, ACKED_DURABLE, LEADER_COMPLETENESS],
};
