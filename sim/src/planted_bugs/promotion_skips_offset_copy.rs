//! A promotion completes without a last copy of the group offsets.
//!
//! A group repeats the records that it consumed after the last periodic copy.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::PROMOTION_LOSES_NOTHING;

pub(super) const BUG: Definition = Definition {
    bug: Bug::PromotionSkipsOffsetCopy,
    title: "a promotion completes without a last copy of the group offsets",
    tier: Tier::Canary,
    scenario: "promotion_waits_for_records_and_offsets",
    properties: &[PROMOTION_LOSES_NOTHING],
};
