//! A remote segment lists only the aborted transactions whose marker it has.
//!
//! A `read_committed` consumer gets the aborted records of a transaction that ends in a later segment
//! (KAFKA-17801).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::REMOTE_LOG_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RemoteAbortedListOmitsLaterMarkers,
    title: "a remote segment lists only the aborted transactions whose marker it has",
    tier: Tier::A,
    scenario: "tiered_transaction_swarm",
    properties: &[REMOTE_LOG_COMMITTED],
};
