//! Who coordinated groups goes on when another broker does.
//!
//! The leader of the groups' partition changes, and the old one follows the new one, and keeps answering
//! for groups as if nothing had happened: whoever knows it as the coordinator hears of no rebalance, and
//! reads partitions that others have by now. It has to drop its groups with the leadership, and to tell
//! everybody who asks that it's another broker.

use protocol::Bug;

use super::{DEPOSED, Exhibit, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::CoordinatorDoesNotResign,
    title: "Who coordinated groups goes on when another broker does",
    tier: Tier::B,
    hunting_ground: DEPOSED,
    properties: &["G4"],
};
