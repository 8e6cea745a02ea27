//! A promotion completes although a partition lags.
//!
//! The source's last records are lost, and local ones get their offsets.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::PROMOTION_LOSES_NOTHING;

pub(super) const BUG: Definition = Definition {
    bug: Bug::PromotionIgnoresLag,
    title: "a promotion completes although a partition lags",
    tier: Tier::Canary,
    scenario: "promotion_waits_for_records_and_offsets",
    properties: &[PROMOTION_LOSES_NOTHING],
};
