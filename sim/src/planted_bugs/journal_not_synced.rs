//! Records count as durable once they are written to the journal, without its sync.
//!
//! A power loss of all replicas then takes acknowledged records, despite `flush.messages=1`.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{SYNCED_DATA_DURABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::JournalNotSynced,
    title: "The journal is not synced before an acknowledgement",
    tier: Tier::Canary,
    scenario: "synced_records_survive_cluster_power_loss",
    properties: &[SYNCED_DATA_DURABLE],
};
