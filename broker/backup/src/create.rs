//! Takes a backup: copies most batches, takes a cut, copies the tails, and writes the manifest.

use std::time::Duration;

use archive::Manifest;
use client::Cluster;

use crate::{Error, Meter, Repository};

/// The options of [`create`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CreateOptions {
    /// How long a partition or a coordinator may make no progress, before the backup goes on without it.
    pub timeout: Duration,
    /// The most cuts. If the last one fails too, the backup is not consistent.
    pub cuts_max: u32,
    /// The time between checkpoints, which is the most work that a killed run loses.
    pub checkpoint_interval: Duration,
}

impl Default for CreateOptions {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(30),
            cuts_max: 8,
            checkpoint_interval: Duration::from_secs(30),
        }
    }
}

/// Takes one backup, and returns its manifest. A partial or inconsistent backup is no error: the manifest says so.
///
/// # Errors
/// The store has failed, no broker responds, or the repository is another cluster's.
pub async fn create(
    cluster: &Cluster,
    repository: &Repository,
    options: &CreateOptions,
    meter: &Meter,
) -> Result<Manifest, Error> {
    todo!("package create")
}
