//! OffsetForLeaderEpoch ignores the leader epochs of remote segments.
//!
//! An old epoch seems to end at the local log start offset, so a consumer overlooks a truncation.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERED_READS_MATCH;

pub(super) const BUG: Definition = Definition {
    bug: Bug::EpochEndIgnoresRemoteEpochs,
    title: "OffsetForLeaderEpoch ignores the leader epochs of remote segments",
    tier: Tier::A,
    scenario: "tiered_log_answers_like_an_untiered_one",
    properties: &[TIERED_READS_MATCH],
};
