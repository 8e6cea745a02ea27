//! Deletes old backups, and then the packs that no manifest or checkpoint needs.

use archive::{BackupId, Keep};
use protocol::Timestamp;

use crate::{Error, Repository};

/// The result of [`prune`]. In a dry run, it has the things that would be deleted.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PruneReport {
    /// Sorted.
    pub deleted: Vec<BackupId>,
    /// Sorted.
    pub kept: Vec<BackupId>,
    /// The number of deleted packs.
    pub deleted_packs: u64,
    /// The number of objects that the store refused to delete, as under an object lock.
    pub locked_objects: u64,
}

/// Prunes. It is safe beside runs, and beside itself.
///
/// # Errors
/// The store has failed, or a root that stays cannot be read. No pack is deleted in the second case.
pub async fn prune(
    repository: &Repository,
    keep: Keep,
    now: Timestamp,
    is_dry_run: bool,
) -> Result<PruneReport, Error> {
    todo!("package store")
}
