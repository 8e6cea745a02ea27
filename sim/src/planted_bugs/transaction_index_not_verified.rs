//! A transaction index is trusted without its checksum.
//!
//! A missing entry makes an aborted transaction look committed.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::TRANSACTION_ATOMICITY;

pub(super) const BUG: Definition = Definition {
    bug: Bug::TransactionIndexNotVerified,
    title: "A transaction index is trusted without its checksum",
    tier: Tier::A,
    scenario: "damaged_transaction_index_reveals_no_aborted_record",
    properties: &[TRANSACTION_ATOMICITY],
};
