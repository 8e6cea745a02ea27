//! The planted bugs of backups.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{BACKUP_IS_CONSISTENT, BACKUP_IS_WHOLE};

pub(super) const BUGS: &[PlantedBug] = &[
    // A transaction returns in part, or a group disagrees with its outputs.
    PlantedBug {
        bug: Bug::BackupSkipsCut,
        title: "a backup reads its offsets while commits go on, and calls itself consistent",
        tier: Tier::Canary,
        scenario: "backup_waits_for_a_delayed_marker",
        properties: &[BACKUP_IS_CONSISTENT],
    },
    // A restored group lacks its next records, or a key has a value that was deleted before the cut.
    PlantedBug {
        bug: Bug::BackupTrustsTails,
        title: "a backup accepts a tail from which the cleaner or a purge has removed records",
        tier: Tier::Canary,
        scenario: "backup_notices_a_purged_tail",
        properties: &[BACKUP_IS_CONSISTENT, BACKUP_IS_WHOLE],
    },
];
