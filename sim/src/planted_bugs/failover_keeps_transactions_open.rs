//! A failover leaves the mirrored transactions open.
//!
//! No coordinator of this cluster knows them, so `read_committed` consumers stop for ever.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{LSO_ADVANCES, MIRROR_STOPS_CLEANLY};

pub(super) const BUG: Definition = Definition {
    bug: Bug::FailoverKeepsTransactionsOpen,
    title: "a failover leaves the mirrored transactions open",
    tier: Tier::Canary,
    scenario: "failover_aborts_copied_transactions",
    properties: &[LSO_ADVANCES, MIRROR_STOPS_CLEANLY],
};
