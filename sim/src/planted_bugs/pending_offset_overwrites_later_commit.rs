//! A pending offset overwrites a later plain commit.
//!
//! Of two offsets, the one later in the log wins, as it does in compaction. The position of the
//! commit marker is irrelevant.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::COMMITTED_OFFSET_DURABLE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::PendingOffsetOverwritesLaterCommit,
    title: "A pending offset overwrites a later plain commit",
    tier: Tier::A,
    scenario: "pending_offset_waits_for_its_marker",
    properties: &[COMMITTED_OFFSET_DURABLE],
};
