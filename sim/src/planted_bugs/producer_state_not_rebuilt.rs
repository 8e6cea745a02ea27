//! Producer state is not rebuilt from the log.
//!
//! A leader appends a batch, the followers replicate it, and the leader dies before it responds.
//! The producer retries at the new leader, which has the batch but no producer state, and appends
//! it again. Followers and log recovery must derive producer state from the log.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{CONTIGUOUS_SEQUENCES, LOG_ORDER, NO_DUPLICATE_BATCHES};

pub(super) const BUG: Definition = Definition {
    bug: Bug::ProducerStateNotRebuilt,
    title: "Producer state is not rebuilt from the log",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[LOG_ORDER, NO_DUPLICATE_BATCHES, CONTIGUOUS_SEQUENCES],
};
