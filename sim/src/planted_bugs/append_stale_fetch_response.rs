//! A follower appends a fetch response from an earlier leader.
//!
//! While a fetch is in flight, the follower switches to a new leader and truncates. The old
//! leader's response then arrives and is appended to a log that it does not continue. A response
//! must be dropped unless the leader epoch of its request is still current (KAFKA-13266).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{LOG_MATCHING};

pub(super) const BUG: Definition = Definition {
    bug: Bug::AppendStaleFetchResponse,
    title: "A follower appends a fetch response from an earlier leader",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[LOG_MATCHING],
};
