//! A share group member that a new coordinator loads has no session timer.
//!
//! A member that dies during the failover keeps its partitions, and no other member gets them
//! (KAFKA-18931).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::GROUP_PROGRESS;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LoadedShareMemberNeverExpires,
    title: "A share group member that a new coordinator loads has no session timer",
    tier: Tier::A,
    scenario: "loaded_share_member_expires",
    properties: &[GROUP_PROGRESS],
};
