//! A log switches to its copy in another log directory before that copy is synced.
//!
//! The recovery point carries over, and the former log is removed. After a power loss, records
//! that were durable before the move are gone.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::SYNCED_DATA_DURABLE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SwitchBeforeCopyIsSynced,
    title: "A moved log switches to its copy before the copy is synced",
    tier: Tier::Canary,
    scenario: "moved_logs_survive_cluster_power_loss",
    properties: &[SYNCED_DATA_DURABLE],
};
