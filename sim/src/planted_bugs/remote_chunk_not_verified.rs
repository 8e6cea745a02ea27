//! A read does not verify the batches that it has downloaded.
//!
//! A flipped bit reaches the consumer. The batch's own CRC does not cover its offset and leader epoch.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TIERED_READS_MATCH;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RemoteChunkNotVerified,
    title: "a read does not verify the batches that it has downloaded",
    tier: Tier::A,
    scenario: "missing_or_damaged_object_is_never_skipped",
    properties: &[TIERED_READS_MATCH],
};
