//! Compaction leaves nothing of an epoch all of whose records were replaced.
//!
//! A replica copies a compacted log, or recovers it, and learns from its batches which epochs there were. One is
//! missing, of which no batch is left. The replica is elected, and another one, whose last records are of that
//! epoch, asks where it ended. The answer is about the epoch before, and the other cuts off what it has of
//! the missing one: records that were committed. If it is elected before it has copied them again, they're
//! lost. The first batch of every epoch has to stay, though it may be empty.

use protocol::Bug;

use super::{COMPACTED, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::CompactionDropsEpoch,
    title: "Compaction leaves nothing of an epoch all of whose records were replaced",
    tier: Tier::Canary,
    hunting_ground: COMPACTED,
    properties: &["L11"],
};
