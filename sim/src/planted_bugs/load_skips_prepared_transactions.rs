//! A new coordinator does not resume prepared transactions.
//!
//! A transaction whose outcome is committed may lack markers when its coordinator fails. Unless the
//! next one sends them, it stays prepared and blocks its producer and its partitions' consumers.

use protocol::Bug;

use super::{TRANSACTION_SWARM, PlantedBug, Tier};
use crate::property::TRANSACTIONS_COMPLETE;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::LoadSkipsPreparedTransactions,
    title: "A new coordinator does not resume prepared transactions",
    tier: Tier::A,
    hunting_ground: TRANSACTION_SWARM,
    properties: &[TRANSACTIONS_COMPLETE],
};
