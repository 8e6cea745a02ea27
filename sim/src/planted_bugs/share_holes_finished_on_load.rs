//! A new leader treats the holes between stored ranges as finished.
//!
//! Acquisition is not stored, so the records that members held at a failover are in no stored
//! range. A new leader must deliver them, although finished ranges follow (KAFKA-18494).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_RECORD_SKIPPED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ShareHolesFinishedOnLoad,
    title: "A new leader treats the holes between stored ranges as finished",
    tier: Tier::A,
    scenario: "held_records_are_delivered_after_leader_crash",
    properties: &[NO_RECORD_SKIPPED],
};
