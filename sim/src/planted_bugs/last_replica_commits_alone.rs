//! The last in-sync replica commits alone.
//!
//! With three replicas and `min.insync.replicas=2`, two replicas leave the ISR. The last one keeps
//! committing, then loses its unsynced records in a power loss. It is the only candidate, so it
//! leads again, and the other two truncate to its log: one power loss has destroyed committed
//! records. KIP-966 prevents this: the high watermark stops below the minimum, replicas that leave
//! the ISR then stay eligible, and a replica that shut down uncleanly does not.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, HIGH_WATERMARK_BOUNDS};

pub(super) const BUG: Definition = Definition {
    bug: Bug::LastReplicaCommitsAlone,
    title: "The last in-sync replica commits alone",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[HIGH_WATERMARK_BOUNDS, ACKED_DURABLE],
};
