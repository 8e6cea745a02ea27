//! A parked fetch is not completed when the high watermark advances.
//!
//! A producer's last record is acknowledged. The followers' fetches stay parked at the leader, so
//! they miss the new high watermark for half a second. Meanwhile all replicas but one follower
//! fail. That one is elected, but below `min.insync.replicas` it cannot advance its high watermark.
//! Acknowledged records, which may have been read already, are hidden from consumers until another
//! replica returns.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{REPLICAS_CONVERGE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::ParkedFetchMissesHighWatermark,
    title: "A parked fetch is not completed when the high watermark advances",
    tier: Tier::Canary,
    scenario: "last_follower_serves_recently_acked_records",
    properties: &[REPLICAS_CONVERGE],
};
