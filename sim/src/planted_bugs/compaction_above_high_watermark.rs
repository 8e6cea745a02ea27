//! Compaction uses records above the high watermark.
//!
//! The cleaner keeps only the last record of each key, even if that record is uncommitted. A new
//! leader may lack it, so it is truncated. The committed record that it superseded is already gone,
//! and the key has lost its value.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{COMPACTION_KEEPS_LATEST};

pub(super) const BUG: Definition = Definition {
    bug: Bug::CompactionAboveHighWatermark,
    title: "Compaction uses records above the high watermark",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[COMPACTION_KEEPS_LATEST],
};
