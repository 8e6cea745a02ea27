//! A transaction whose marker the source's retention has deleted stays open in the mirror.
//!
//! The last stable offset stays behind, and the producer's next marker ends the transaction.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::LSO_ADVANCES;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SkippedRangeKeepsTransactions,
    title: "a transaction whose marker the source's retention has deleted stays open in the mirror",
    tier: Tier::Canary,
    scenario: "overtaken_mirror_drops_its_open_transaction",
    properties: &[LSO_ADVANCES],
};
