//! Offsets expire while the group has members.
//!
//! The retention period of offsets must not run while the group has members, even if a partition is
//! idle and gets no commits, or the group is rebalancing when expiry is checked (KIP-211,
//! KAFKA-13636). Otherwise the partition's consumer resets its position after the next rebalance.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{COMMITTED_OFFSET_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::OffsetsExpireWithMembers,
    title: "Offsets expire while the group has members",
    tier: Tier::B,
    scenario: "offsets_of_active_group_do_not_expire",
    properties: &[COMMITTED_OFFSET_DURABLE],
};
