//! Reads and checks every object of some backups, without a cluster.

use archive::BackupId;

use crate::{BadObject, Error, Meter, Repository, Selector};

/// The result of [`verify`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct VerifyReport {
    /// The backups that can be restored.
    pub intact: Vec<BackupId>,
    /// The backups that need one of `bad_objects`.
    pub damaged: Vec<BackupId>,
    /// Sorted by key.
    pub bad_objects: Vec<BadObject>,
    /// The number of objects that were read.
    pub object_count: u64,
    /// The bytes that were read.
    pub bytes: u64,
}

/// Checks one backup, or all. It goes on after a bad object, and reads shared batches once.
///
/// # Errors
/// The store has failed, or there is no such backup.
pub async fn verify(
    repository: &Repository,
    selector: Option<Selector>,
    meter: &Meter,
) -> Result<VerifyReport, Error> {
    todo!("package store")
}
