//! A recovery elects leaders from its stale ISR.
//!
//! A replica that left the ISR after the survivor's last entry lacks committed records. As the leader
//! it makes the other replicas truncate them.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ACKED_DURABLE, LEADER_COMPLETENESS};

pub(super) const BUG: Definition = Definition {
    bug: Bug::RecoveryTrustsStaleIsr,
    title: "A recovery elects leaders from its stale ISR",
    tier: Tier::A,
    scenario: "stale_survivor_elects_the_most_complete_log",
    properties: &[ACKED_DURABLE, LEADER_COMPLETENESS],
};
