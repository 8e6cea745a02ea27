//! Compaction goes by records that aren't replicated yet.
//!
//! The cleaner keeps the last record of every key, wherever it is. If that one is above the high
//! watermark, a new leader may not have it, and it's truncated. The one before it is gone already, though
//! it was committed: the key has lost its value.

use protocol::Bug;

use super::{CLUSTER_SWARM, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::CompactionAboveHighWatermark,
    title: "Compaction goes by records that aren't replicated yet",
    tier: Tier::B,
    hunting_ground: CLUSTER_SWARM,
    properties: &["K2"],
};
