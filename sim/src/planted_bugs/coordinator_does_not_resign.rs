//! A deposed coordinator keeps serving its groups.
//!
//! Leadership of an offsets partition moves, and the old leader keeps serving its groups as a
//! follower. Members that are still connected to it miss rebalances, and consume partitions that
//! have new owners. A coordinator must unload its groups when it loses leadership, and respond with
//! NOT_COORDINATOR.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{ONE_COORDINATOR};

pub(super) const BUG: Definition = Definition {
    bug: Bug::CoordinatorDoesNotResign,
    title: "A deposed coordinator keeps serving its groups",
    tier: Tier::B,
    scenario: "deposed_coordinator_stops_serving_offsets",
    properties: &[ONE_COORDINATOR],
};
