//! Recovery does not rebuild the transaction index.
//!
//! The index of an unsynced segment may be incomplete after a crash. Unless recovery rebuilds it
//! from the markers, consumers receive aborted records.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::READ_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::TransactionIndexNotRebuilt,
    title: "Recovery does not rebuild the transaction index",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED],
};
