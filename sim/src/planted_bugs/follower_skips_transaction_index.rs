//! A follower does not index aborted transactions.
//!
//! Nothing shows while the replica follows. Once it leads, consumers receive the aborted records
//! that it replicated.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::READ_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::FollowerSkipsTransactionIndex,
    title: "A follower does not index aborted transactions",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED],
};
