//! Compaction leaves no batch of a leader epoch.
//!
//! A replica that copies or recovers a compacted log rebuilds its leader epoch cache from the
//! batches, and misses an epoch that has none left. After it is elected, a follower whose log ends
//! in that epoch requests the epoch's end offset. It receives that of the previous epoch, and
//! truncates committed records. They are lost if it is elected before it fetches them again.
//! Compaction must keep the first batch of every epoch, even if it is empty.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{SAFE_TRUNCATION};

pub(super) const BUG: Definition = Definition {
    bug: Bug::CompactionDropsEpoch,
    title: "Compaction leaves no batch of a leader epoch",
    tier: Tier::Canary,
    scenario: "compaction_keeps_leader_epoch_boundaries",
    properties: &[SAFE_TRUNCATION],
};
