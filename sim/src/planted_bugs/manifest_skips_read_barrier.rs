//! A leader takes its manifest as confirmed without the read barrier.
//!
//! A deposed leader deletes local records by a manifest that its successor has never seen.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERS_COVER_LOG;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ManifestSkipsReadBarrier,
    title: "a leader takes its manifest as confirmed without the read barrier",
    tier: Tier::A,
    scenario: "deposed_leader_with_a_store_deletes_nothing",
    properties: &[TIERS_COVER_LOG],
};
