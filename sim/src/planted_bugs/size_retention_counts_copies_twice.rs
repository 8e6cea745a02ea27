//! Size retention counts a segment in both tiers.
//!
//! The log seems larger than it is, so the leader deletes records that `retention.bytes` should keep
//! (KAFKA-20732).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::SAFE_RETENTION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SizeRetentionCountsCopiesTwice,
    title: "size retention counts a segment in both tiers",
    tier: Tier::A,
    scenario: "tiered_log_answers_like_an_untiered_one",
    properties: &[SAFE_RETENTION],
};
