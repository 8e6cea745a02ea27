//! A replica with a stale broker epoch joins the ISR.
//!
//! A follower catches up, then loses power and much of its log. While it restarts and registers
//! again, the leader proposes it for the ISR because of its last fetch, and the controller accepts.
//! If the leader dies now, the restarted broker is elected without the records. AlterPartition must
//! carry each replica's broker epoch, and the controller must reject a stale one (KIP-903).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, ISR_RULES, LEADER_COMPLETENESS};

pub(super) const BUG: Definition = Definition {
    bug: Bug::StaleBrokerEpochJoinsIsr,
    title: "A replica with a stale broker epoch joins the ISR",
    tier: Tier::B,
    scenario: CLUSTER_SWARM,
    properties: &[ISR_RULES, LEADER_COMPLETENESS, ACKED_DURABLE],
};
