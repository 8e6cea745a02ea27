//! A commit is answered before it's replicated.
//!
//! The coordinator has appended an offset to its log, and says that it's committed. If it dies before a
//! follower has fetched it, the next coordinator has never heard of it, and the group reads again what it
//! was done with. The answer has to wait for the high watermark.

use protocol::Bug;

use super::{Exhibit, GROUP_SWARM, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::OffsetCommitAckBeforeReplication,
    title: "A commit is answered before it's replicated",
    tier: Tier::A,
    hunting_ground: GROUP_SWARM,
    properties: &["G3"],
};
