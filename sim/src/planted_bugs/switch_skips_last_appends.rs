//! The switch to another log directory omits the batches appended since the last copy step.
//!
//! The log keeps its end offset, so its files have a hole that later appends hide.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::SYNCED_DATA_DURABLE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SwitchSkipsLastAppends,
    title: "The switch to another log directory omits the last appends",
    tier: Tier::Canary,
    scenario: "moved_logs_survive_cluster_power_loss",
    properties: &[SYNCED_DATA_DURABLE],
};
