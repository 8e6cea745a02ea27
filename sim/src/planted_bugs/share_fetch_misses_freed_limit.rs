//! A waiting ShareFetch is not woken when the limit admits records again.
//!
//! The fetch waits for its whole `MaxWaitMs` beside records that it could acquire (KAFKA-19227).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::GROUP_PROGRESS;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ShareFetchMissesFreedLimit,
    title: "A waiting ShareFetch is not woken when the limit admits records again",
    tier: Tier::A,
    scenario: "waiting_share_fetch_wakes_below_the_limit",
    properties: &[GROUP_PROGRESS],
};
