//! Restores the schema registry's topic from a snapshot, whether or not the new cluster's registry is on.

use registry::{RawRecord, Registry};

use super::RestoreTarget;
use crate::{Error, printable};

impl RestoreTarget {
    /// Appends the records that the topic lacks, with a margin of ids. Returns whether there were any.
    pub(super) async fn restore_schemas(
        &self,
        records: &[RawRecord],
        snapshot: &Registry,
        replication_factor: i16,
    ) -> Result<bool, Error> {
        let restoring =
            ::backup::restore_schemas(&self.cluster, records, snapshot, replication_factor, false);

        Box::pin(restoring).await.map_err(|error| match error {
            ::backup::Error::Cluster(error) => Error::from(error),
            ::backup::Error::Refused { cause, remedy } => Error::Cluster(format!(
                "the schemas are not restored, and consumers may read restored records by the wrong ones: {}",
                printable(&cause)
            ))
            .with_tip(remedy),
            ::backup::Error::Unfinished(message) => Error::Cluster(message)
                .with_tip("run the command again; the registry is read-only until then"),
            other => Error::Cluster(other.to_string()),
        })
    }
}
