//! Retention deletes what isn't replicated yet.
//!
//! Old segments go by age and size, and nobody asks how far the followers have got. A follower that is
//! behind finds its leader's log starting after its own end, and begins anew there. Consumers are told
//! that what they were promised is out of range, though it was never old enough for all replicas.

use protocol::Bug;

use super::{CLUSTER_SWARM, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::RetentionAboveHighWatermark,
    title: "Retention deletes what isn't replicated yet",
    tier: Tier::B,
    hunting_ground: CLUSTER_SWARM,
    properties: &["K1"],
};
