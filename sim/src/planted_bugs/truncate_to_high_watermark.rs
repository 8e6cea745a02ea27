//! A follower truncates to its own high watermark.
//!
//! A follower learns the high watermark one round trip late, so records above its own may be
//! committed. With two replicas in the ISR and two acknowledged records, the follower has both and
//! a high watermark that covers one. The leader epoch is bumped, and the follower truncates the
//! second record. If the leader dies before the follower fetches it again, the follower is elected,
//! the old leader truncates to match, and an acknowledged record is lost. A follower must truncate
//! to the leader's end offset of the follower's last epoch instead (KIP-101).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, LEADER_COMPLETENESS, SAFE_TRUNCATION};

pub(super) const BUG: Definition = Definition {
    bug: Bug::TruncateToHighWatermark,
    title: "A follower truncates to its own high watermark",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[SAFE_TRUNCATION, ACKED_DURABLE, LEADER_COMPLETENESS],
};
