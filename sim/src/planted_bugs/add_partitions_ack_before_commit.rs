//! A partition counts as added before that is committed.
//!
//! The producer writes to a partition that the next coordinator may not know. That coordinator
//! sends it no marker, so the transaction is torn or hangs.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::WRITE_IN_TRANSACTION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::AddPartitionsAckBeforeCommit,
    title: "A partition counts as added before that is committed",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[WRITE_IN_TRANSACTION],
};
