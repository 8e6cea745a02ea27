//! A search by timestamp finds remote records below the log start offset.
//!
//! After DeleteRecords within a remote segment, ListOffsets returns an offset that is out of range.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERED_READS_MATCH;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RemoteSearchIgnoresLogStart,
    title: "a search by timestamp finds remote records below the log start offset",
    tier: Tier::A,
    scenario: "tiered_log_answers_like_an_untiered_one",
    properties: &[TIERED_READS_MATCH],
};
