//! The invariants that a scenario checks at its end, from the responses that its workloads recorded
//! and the final state of the cluster. They do not depend on which faults were injected, except for
//! the data loss that those faults permit. The [`observer`](crate::observer) checks the invariants
//! of the nodes' internal state.

pub(crate) mod committed_offsets;
pub(crate) mod late_end_txn;
pub(crate) mod latest_values;
pub(crate) mod members;
pub(crate) mod producer_ids;
pub(crate) mod queue;
pub(crate) mod reads;
pub(crate) mod records;
pub(crate) mod shared_topics;
pub(crate) mod topics;
pub(crate) mod transactions;
pub(crate) mod undeletes;

use crate::machine::CleanStops;

/// The durability of an acknowledged record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AckGuarantee {
    /// The record is never lost.
    Kept,
    /// Only a power loss can lose the record, and it loses a suffix of the log. A record written
    /// before a clean shutdown is never lost.
    KeptWhilePowered(CleanStops),
}
