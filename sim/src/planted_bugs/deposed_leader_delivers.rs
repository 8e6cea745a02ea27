//! A leader acquires records without confirming its leadership.
//!
//! Acquisition writes nothing, so nothing else fences a deposed leader. It delivers records whose
//! accept its successor has confirmed.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_DELIVERY_AFTER_ACCEPT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::DeposedLeaderDelivers,
    title: "A leader acquires records without confirming its leadership",
    tier: Tier::A,
    scenario: "deposed_leader_neither_delivers_nor_confirms",
    properties: &[NO_DELIVERY_AFTER_ACCEPT],
};
