//! A deposed leader reports its successor's offsets as out of range.
//!
//! A leader is isolated from the other nodes but not from clients, and a successor takes over. A
//! consumer fetches from the old leader at its group's committed offset, which is beyond that
//! leader's log, and receives OFFSET_OUT_OF_RANGE. It resets by `auto.offset.reset`, and so reads
//! everything twice or skips records.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{COMMITTED_OFFSET_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::DeposedLeaderReportsOutOfRange,
    title: "A deposed leader reports its successor's offsets as out of range",
    tier: Tier::A,
    scenario: "deposed_leader_does_not_report_out_of_range",
    properties: &[COMMITTED_OFFSET_DURABLE],
};
