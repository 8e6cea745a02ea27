//! OffsetFetch with `require_stable` ignores pending offsets.
//!
//! A partition's next owner starts from the old offset while the transaction of the previous owner
//! is about to commit, so both process the same input (KIP-447).

use protocol::Bug;

use super::{PIPELINE_SWARM, Definition, Tier};
use crate::property::EXACTLY_ONCE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::OffsetFetchIgnoresPendingOffsets,
    title: "OffsetFetch with require_stable ignores pending offsets",
    tier: Tier::A,
    scenario: PIPELINE_SWARM,
    properties: &[EXACTLY_ONCE],
};
