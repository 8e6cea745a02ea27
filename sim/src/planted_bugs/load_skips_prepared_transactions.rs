//! A new coordinator does not resume prepared transactions.
//!
//! A transaction whose outcome is committed may lack markers when its coordinator fails. Unless the
//! next one sends them, it stays prepared and blocks its producer and its partitions' consumers.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::TRANSACTIONS_COMPLETE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LoadSkipsPreparedTransactions,
    title: "A new coordinator does not resume prepared transactions",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[TRANSACTIONS_COMPLETE],
};
