//! Adds a registry's schemas to a cluster's `_schemas`, whether or not its registry is on.

use client::Cluster;
use registry::{RawRecord, Registry};

use crate::Error;

/// Appends those of a snapshot's `records` that the topic lacks, with a margin of ids. `snapshot` is their state.
/// Returns whether any were missing. A dry run makes the same checks, and neither creates nor writes the topic.
///
/// # Errors
/// [`Error::Refused`] if an id names another schema in the cluster.
pub async fn restore_schemas(
    cluster: &Cluster,
    records: &[RawRecord],
    snapshot: &Registry,
    replication_factor: i16,
    is_dry_run: bool,
) -> Result<bool, Error> {
    todo!("package restore")
}
