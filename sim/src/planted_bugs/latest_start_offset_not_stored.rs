//! The start offset that `latest` resolves to is not stored.
//!
//! An idle consumer that reconnects resolves `latest` again, and skips the records in between, as
//! in Kafka 4.4.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_RECORD_SKIPPED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LatestStartOffsetNotStored,
    title: "The start offset that latest resolves to is not stored",
    tier: Tier::A,
    scenario: "idle_share_group_skips_no_record",
    properties: &[NO_RECORD_SKIPPED],
};
