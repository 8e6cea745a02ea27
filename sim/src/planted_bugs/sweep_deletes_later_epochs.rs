//! A leader deletes the objects of a later leader as orphans.
//!
//! A deposed leader that still reaches the store deletes its successor's manifest.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::REMOTE_LOG_COMPLETE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SweepDeletesLaterEpochs,
    title: "a leader deletes the objects of a later leader as orphans",
    tier: Tier::A,
    scenario: "deposed_leader_with_a_store_deletes_nothing",
    properties: &[REMOTE_LOG_COMPLETE],
};
