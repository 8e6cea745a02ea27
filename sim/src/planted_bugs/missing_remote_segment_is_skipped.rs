//! A read skips a remote segment that is missing.
//!
//! The consumer gets later records instead of an error.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERED_READS_MATCH;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MissingRemoteSegmentIsSkipped,
    title: "a read skips a remote segment that is missing",
    tier: Tier::A,
    scenario: "missing_or_damaged_object_is_never_skipped",
    properties: &[TIERED_READS_MATCH],
};
