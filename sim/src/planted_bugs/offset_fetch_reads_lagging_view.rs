//! OffsetFetch reads a view that lacks acknowledged commits.
//!
//! A commit is acknowledged at the high watermark, and reaches the view later, with others. A member
//! that takes over a partition in between would start at an older offset. OffsetFetch must first have
//! the view catch up.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::COMMITTED_OFFSET_DURABLE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::OffsetFetchReadsLaggingView,
    title: "OffsetFetch reads a view that lacks acknowledged commits",
    tier: Tier::Canary,
    scenario: "offset_fetch_returns_the_last_acknowledged_commit",
    properties: &[COMMITTED_OFFSET_DURABLE],
};
