//! The recovery point is ahead of the synced data.
//!
//! Recovery does not validate the log below the recovery point. After a process crash, the next
//! process recovers records that are only in the page cache, and advances the recovery point past
//! them without a sync (KAFKA-10101). After a power loss, recovery skips the damaged part, and the
//! log has an undetected hole.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, SYNCED_DATA_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::RecoveryPointAheadOfSync,
    title: "The recovery point is ahead of the synced data",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[SYNCED_DATA_DURABLE, ACKED_DURABLE],
};
