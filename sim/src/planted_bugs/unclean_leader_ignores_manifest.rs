//! An uncleanly elected replica leads without comparing its log with the bucket.
//!
//! It gives tiered offsets to new records, so the tiers diverge (KAFKA-15241).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::REMOTE_LOG_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::UncleanLeaderIgnoresManifest,
    title: "an uncleanly elected replica leads without comparing its log with the bucket",
    tier: Tier::A,
    scenario: "unclean_leader_keeps_the_tiered_records",
    properties: &[REMOTE_LOG_COMMITTED],
};
