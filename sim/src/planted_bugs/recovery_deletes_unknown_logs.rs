//! A broker deletes the logs that recovered metadata lacks.
//!
//! It takes a topic that was created after the backup for one that was deleted.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ACKED_RECORDS_PRESENT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RecoveryDeletesUnknownLogs,
    title: "A broker deletes the logs that recovered metadata lacks",
    tier: Tier::A,
    scenario: "old_backup_is_restored_and_loses_no_log",
    properties: &[ACKED_RECORDS_PRESENT],
};
