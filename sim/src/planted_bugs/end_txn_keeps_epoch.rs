//! A protocol 2 transaction ends without an epoch bump.
//!
//! Consecutive transactions then share an epoch, so a late EndTxn ends the wrong one (KAFKA-17754).
//! Protocol 2 exists to prevent that (KIP-890), so the checker excuses nothing.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::{TRANSACTION_ATOMICITY, READ_COMMITTED, MARKERS_MATCH_DECISION};

pub(super) const BUG: Definition = Definition {
    bug: Bug::EndTxnKeepsEpoch,
    title: "A protocol 2 transaction ends without an epoch bump",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[TRANSACTION_ATOMICITY, READ_COMMITTED, MARKERS_MATCH_DECISION],
};
