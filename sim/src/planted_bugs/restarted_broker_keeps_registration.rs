//! A restarted broker keeps its registration.
//!
//! A broker loses power and returns before its session expires. The controller takes it for the
//! previous process, so it stays in the ISR without its unsynced records. Every start must register
//! again, with the broker epoch of the last clean shutdown if there was one, so that no two
//! processes serve with the same broker epoch.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, EPOCHS_INCREASE, LEADER_COMPLETENESS, REPLICAS_CONVERGE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::RestartedBrokerKeepsRegistration,
    title: "A restarted broker keeps its registration",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[EPOCHS_INCREASE, REPLICAS_CONVERGE, ACKED_DURABLE, LEADER_COMPLETENESS],
};
