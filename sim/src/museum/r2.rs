//! A leader drops replicas before the controller has decided.
//!
//! A leader that is cut off finds its followers silent, and forgets them in its own memory. It's now
//! the only replica that it counts, so its high watermark runs to the end of its log, and everything is
//! acknowledged by all of one. The controller meanwhile has given the partition to somebody in sync,
//! who has none of that. When the link is mended the old leader follows, and truncates what it
//! promised. A leader may only ever count more replicas than the controller does, never fewer, until it
//! has been told (KIP-497).

use protocol::Bug;

use super::{CLUSTER_SWARM, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::ShrinkIsrBeforeCommit,
    title: "A leader drops replicas before the controller has decided",
    tier: Tier::A,
    hunting_ground: CLUSTER_SWARM,
    properties: &["L6", "L1", "L8", "L4", "L2"],
};
