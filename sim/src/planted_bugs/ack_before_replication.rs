//! acks=all is acknowledged after the leader's own append.
//!
//! The producer receives a success before any follower has the batch. This is the canary: a
//! simulator that misses it within a few seeds is broken.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_DURABLE, HIGH_WATERMARK_BOUNDS, MIN_ISR};

pub(super) const BUG: Definition = Definition {
    bug: Bug::AckBeforeReplication,
    title: "acks=all is acknowledged after the leader's own append",
    tier: Tier::Canary,
    scenario: CLUSTER_SWARM,
    properties: &[HIGH_WATERMARK_BOUNDS, MIN_ISR, ACKED_DURABLE],
};
