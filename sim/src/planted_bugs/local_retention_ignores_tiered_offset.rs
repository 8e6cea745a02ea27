//! Local retention deletes segments that are not in the bucket.
//!
//! While copies fail, the records are then in neither tier.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERS_COVER_LOG;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LocalRetentionIgnoresTieredOffset,
    title: "local retention deletes segments that are not in the bucket",
    tier: Tier::A,
    scenario: "produce_and_tail_reads_outlast_a_store_outage",
    properties: &[TIERS_COVER_LOG],
};
