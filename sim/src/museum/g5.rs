//! Offsets expire while the group has members.
//!
//! Offsets are kept for some time after their group was last in use. That time must not run while there
//! are members, even if a partition is so quiet that nobody commits anything of it, and even if the group
//! rebalances at the moment when somebody looks (KIP-211, KAFKA-13636). Otherwise the next rebalance makes
//! its reader begin anew.

use protocol::Bug;

use super::{Exhibit, QUIET, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::OffsetsExpireWithMembers,
    title: "Offsets expire while the group has members",
    tier: Tier::B,
    hunting_ground: QUIET,
    properties: &["G3"],
};
