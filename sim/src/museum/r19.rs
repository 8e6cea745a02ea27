//! A replica that was refused is let in by a request from before.
//!
//! A leader asks to count a follower that has caught up as in sync. Nothing comes back, so it asks again, and is
//! refused: that broker is out of service just now. From then on the leader acknowledges records without it.
//! When the broker is back, the first request arrives after all, and everything that it says is as true as it was.
//! The controller agrees, and may elect a replica that lacks what was acknowledged meanwhile. What was
//! refused has to be over: the partition's epoch moves on.

use protocol::Bug;

use super::{Exhibit, REFUSED, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::StaleAlterPartitionExpandsIsr,
    title: "A refused replica is let in by an earlier request",
    tier: Tier::A,
    hunting_ground: REFUSED,
    properties: &["L1", "L4"],
};
