//! The invariants that a scenario checks at its end, from the responses that its workloads recorded
//! and the final state of the cluster. They do not depend on which faults were injected, except for
//! the data loss that those faults permit. The [`observer`](crate::observer) checks the invariants
//! of the nodes' internal state.

pub mod committed_offsets;
pub(crate) mod late_end_txn;
pub mod latest_values;
pub mod members;
pub mod producer_ids;
pub(crate) mod queue;
pub mod reads;
pub mod records;
pub mod shared_topics;
pub mod topics;
pub(crate) mod transactions;
pub(crate) mod undeletes;

#[allow(deprecated)]
pub use crate::deprecated::invariant::*;
use crate::machine::CleanStops;

#[allow(deprecated)]
pub use crate::deprecated::invariant_items::*;

/// The durability of an acknowledged record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AckGuarantee {
    /// The record is never lost.
    Kept,
    /// Only a power loss can lose the record, and it loses a suffix of the log. A record written
    /// before a clean shutdown is never lost.
    KeptWhilePowered(CleanStops),
}
