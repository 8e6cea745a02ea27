//! An acknowledgement is confirmed before the share coordinator has stored it.
//!
//! The accept exists only in the leader's memory, so the next leader delivers the record again.
//! KAFKA-19436 also acted on a write that was still under way.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_DELIVERY_AFTER_ACCEPT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ShareAckBeforeStore,
    title: "An acknowledgement is confirmed before the share coordinator has stored it",
    tier: Tier::A,
    scenario: "unstored_accept_is_not_confirmed",
    properties: &[NO_DELIVERY_AFTER_ACCEPT],
};
