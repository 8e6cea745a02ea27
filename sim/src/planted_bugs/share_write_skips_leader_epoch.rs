//! The share coordinator stores the write of a deposed leader.
//!
//! The deposed leader confirms an accept that its successor does not know, so the record is
//! delivered again. KAFKA-19456 also weakened the epochs of writes.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_DELIVERY_AFTER_ACCEPT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ShareWriteSkipsLeaderEpoch,
    title: "The share coordinator stores the write of a deposed leader",
    tier: Tier::A,
    scenario: "deposed_leader_neither_delivers_nor_confirms",
    properties: &[NO_DELIVERY_AFTER_ACCEPT],
};
