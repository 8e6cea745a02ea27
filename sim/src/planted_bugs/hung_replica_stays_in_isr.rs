//! A replica whose file system hangs stays in the ISR.
//!
//! Its broker still sends heartbeats, so writes with acks=all wait for it.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIMELY_FAILOVER;

pub(super) const BUG: Definition = Definition {
    bug: Bug::HungReplicaStaysInIsr,
    title: "A replica whose file system hangs stays in the ISR",
    tier: Tier::A,
    scenario: "hung_file_system_costs_its_isr_places_within_10_s",
    properties: &[TIMELY_FAILOVER],
};
