//! A record whose lock expires is delivered beyond the delivery limit.
//!
//! The expiry of the last attempt's lock makes the record available, so one that hangs its
//! consumers never reaches the dead-letter topic (KAFKA-19476).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::DELIVERY_COUNTS;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LockExpiryIgnoresDeliveryLimit,
    title: "A record whose lock expires is delivered beyond the delivery limit",
    tier: Tier::A,
    scenario: "expired_record_is_dead_lettered_at_the_limit",
    properties: &[DELIVERY_COUNTS],
};
