//! A broker deletes the logs that recovered metadata lacks.
//!
//! It takes a topic that was created after the backup for one that was deleted.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::ACKED_RECORDS_PRESENT;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::RecoveryDeletesUnknownLogs,
    title: "A broker deletes the logs that recovered metadata lacks",
    tier: Tier::A,
    hunting_ground: "old_backup_is_restored_and_loses_no_log",
    properties: &[ACKED_RECORDS_PRESENT],
};
