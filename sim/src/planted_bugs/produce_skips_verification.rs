//! A transactional batch is appended without verification.
//!
//! In protocol 1 the leader appends a transactional batch without asking the coordinator. A late
//! batch then opens a transaction that no marker ends (KAFKA-14402).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::WRITE_IN_TRANSACTION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ProduceSkipsVerification,
    title: "A transactional batch is appended without verification",
    tier: Tier::A,
    scenario: "late_produce_opens_no_transaction",
    properties: &[WRITE_IN_TRANSACTION],
};
