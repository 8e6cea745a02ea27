//! A leader that is removed from the voters stays the active controller.
//!
//! openraft lets an observer lead. An operator who removes a controller in order to switch it off
//! would then cause an unplanned failover. The leader must fall silent once its removal is committed
//! (Ongaro 2014, section 4.2.2).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::CONTROLLER_ELECTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RemovedLeaderStaysActive,
    title: "A removed voter stays the active controller",
    tier: Tier::A,
    scenario: "removed_leader_hands_over",
    properties: &[CONTROLLER_ELECTED],
};
