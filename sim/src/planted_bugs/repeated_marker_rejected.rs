//! A repeated protocol 2 marker is rejected.
//!
//! The coordinator sends a marker again after a lost response or a failover. The partition demands
//! a higher epoch although no transaction is open, and the coordinator gives up, so the transaction
//! stays prepared for ever (KAFKA-19999). Either rule alone prevents that, so the bug breaks both.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::TRANSACTIONS_COMPLETE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RepeatedMarkerRejected,
    title: "A repeated protocol 2 marker is rejected",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[TRANSACTIONS_COMPLETE],
};
