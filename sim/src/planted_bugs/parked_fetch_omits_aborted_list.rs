//! A fetch that waited has no aborted list.
//!
//! A fetch waits at the last stable offset, and an abort marker wakes it. Its response has the
//! aborted records, but not the entry by which the consumer drops them (KAFKA-5376).

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::READ_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ParkedFetchOmitsAbortedList,
    title: "A fetch that waited has no aborted list",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED],
};
