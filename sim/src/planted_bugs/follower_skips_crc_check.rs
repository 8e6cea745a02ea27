//! A follower does not check the CRC of replicated batches.
//!
//! A bit flips on the leader's disk. The follower appends and syncs the corrupt batch, so two disks
//! hold the damage, and consumers receive it if the follower is elected. A follower must verify the
//! CRC of every batch.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{LOG_MATCHING, NO_CORRUPTION_REPLICATED, RECOVERED_LOG_VALID, SYNCED_DATA_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::FollowerSkipsCrcCheck,
    title: "A follower does not check the CRC of replicated batches",
    tier: Tier::A,
    scenario: "lagging_follower_copies_no_corrupt_batch",
    properties: &[NO_CORRUPTION_REPLICATED, SYNCED_DATA_DURABLE, RECOVERED_LOG_VALID, LOG_MATCHING],
};
