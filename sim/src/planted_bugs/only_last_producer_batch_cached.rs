//! Only a producer's last batch is cached for duplicate detection.
//!
//! A producer has several batches in flight, the responses are lost, and it retries them all. The
//! leader recognizes only the last one, and rejects the others as out of sequence. The producer
//! must either bump its epoch and write duplicates, or give up with an unknown outcome, as our
//! client does.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{CONTIGUOUS_SEQUENCES, NO_DUPLICATE_BATCHES, RETRIES_SUCCEED};

pub(super) const BUG: Definition = Definition {
    bug: Bug::OnlyLastProducerBatchCached,
    title: "Only a producer's last batch is cached for duplicate detection",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[RETRIES_SUCCEED, NO_DUPLICATE_BATCHES, CONTIGUOUS_SEQUENCES],
};
