//! A broker reports `throttle_time_ms`, but keeps serving the connection.
//!
//! Well-behaved clients then still obey their quota, which hides the bug. A producer with acks=0 gets
//! no response that could slow it, and is not limited at all.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::QUOTA_RATE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ThrottledConnectionKeepsReading,
    title: "A throttled connection is not muted",
    tier: Tier::Canary,
    scenario: "producer_without_acks_is_held_to_its_quota",
    properties: &[QUOTA_RATE],
};
