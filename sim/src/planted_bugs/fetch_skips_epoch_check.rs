//! A leader does not check the leader epoch of a fetch.
//!
//! A follower that missed a leader change keeps fetching at its old position. The leader takes the
//! fetch offset as proof of replication, although the follower's earlier records belong to another
//! epoch and may need truncation. It advances the high watermark over records that the follower
//! lacks, or returns records that the follower appends to a divergent log. A follower that detects
//! the divergence itself does not learn where it starts, and never catches up. Each fetch must
//! carry the leader epoch, and a leader of another epoch must reject it (KIP-320).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, HIGH_WATERMARK_BOUNDS, LEADER_COMPLETENESS, LOG_MATCHING};

pub(super) const BUG: Definition = Definition {
    bug: Bug::FetchSkipsEpochCheck,
    title: "A leader does not check the leader epoch of a fetch",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[LOG_MATCHING, LEADER_COMPLETENESS, HIGH_WATERMARK_BOUNDS, ACKED_DURABLE],
};
