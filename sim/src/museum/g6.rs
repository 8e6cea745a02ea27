//! A new coordinator answers before it knows what the others wrote.
//!
//! Whoever becomes the leader of a groups' partition has everything that was committed in its log, and
//! its high watermark is behind for a moment. What is read up to there lacks the last commits: a member
//! that asks now is told an older offset, or that there is none, and begins anew. Nobody may be
//! answered before the log is read to where it ended when the leader was elected.

use protocol::Bug;

use super::{Exhibit, TRAILING, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::CoordinatorServesBeforeLoad,
    title: "A new coordinator answers before it knows what the others wrote",
    tier: Tier::A,
    hunting_ground: TRAILING,
    properties: &["G3"],
};
