//! A share group starts a subscribed topic's new partition at `latest`.
//!
//! The group skips the records that were written before its first fetch of that partition
//! (KAFKA-20742).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_RECORD_SKIPPED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::NewSharePartitionStartsAtLatest,
    title: "A share group starts a subscribed topic's new partition at latest",
    tier: Tier::A,
    scenario: "new_partition_is_shared_from_its_start",
    properties: &[NO_RECORD_SKIPPED],
};
