//! A partition's next owner doesn't wait for the last one.
//!
//! The coordinator wants a partition to move to another member, and gives it to that one at once. Whoever had
//! it hears of it with its next heartbeat, and reads on until then: records are handled twice, by members
//! that are both well (KAFKA-16147). A partition is free when its owner has said that it has given it up.

use protocol::Bug;

use super::{Exhibit, OWNERS, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::AssignBeforeRevocation,
    title: "A partition's next owner doesn't wait for the last one",
    tier: Tier::A,
    hunting_ground: OWNERS,
    properties: &["G1", "G2"],
};
