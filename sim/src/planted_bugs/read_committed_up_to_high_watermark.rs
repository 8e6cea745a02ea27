//! A `read_committed` fetch reads beyond the last stable offset.
//!
//! The fetch returns records of open transactions, which no aborted list can cover yet
//! (KAFKA-9807).

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::READ_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ReadCommittedUpToHighWatermark,
    title: "A read_committed fetch reads beyond the last stable offset",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED],
};
