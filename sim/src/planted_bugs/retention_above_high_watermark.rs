//! Retention deletes records above the high watermark.
//!
//! Retention deletes segments by age and size, whether or not they are replicated. A lagging
//! follower finds the leader's log start offset beyond its own log end, and restarts its log there.
//! Consumers receive OFFSET_OUT_OF_RANGE for records that were deleted before all replicas had
//! them.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{SAFE_RETENTION};

pub(super) const BUG: Definition = Definition {
    bug: Bug::RetentionAboveHighWatermark,
    title: "Retention deletes records above the high watermark",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[SAFE_RETENTION],
};
