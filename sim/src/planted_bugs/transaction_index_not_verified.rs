//! A transaction index is trusted without its checksum.
//!
//! A missing entry makes an aborted transaction look committed.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::TRANSACTION_ATOMICITY;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::TransactionIndexNotVerified,
    title: "A transaction index is trusted without its checksum",
    tier: Tier::A,
    hunting_ground: "damaged_transaction_index_reveals_no_aborted_record",
    properties: &[TRANSACTION_ATOMICITY],
};
