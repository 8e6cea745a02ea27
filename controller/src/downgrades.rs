//! Handles a downgrade of `metadata.version`. An older build may next be started on this store, and
//! it cannot read the records written at the higher level.
//!
//! Every node therefore takes a snapshot at the lower level immediately, and purges the log up to
//! it. A node that stops before that catches up at its next regular snapshot.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use crate::{Error, published::Published, raft::Quorum};

/// The delay before retrying a snapshot. openraft ignores the trigger while it is building an
/// earlier one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The task that waits for downgrades.
pub(crate) struct Downgrades {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
}

impl Downgrades {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the metadata.version downgrade task");
        let mut previous = self.published.current();
        loop {
            self.published.wait_for_entry_after(previous.index()).await;
            let current = self.published.current();
            let (level, before) =
                (current.image.metadata_version(), previous.image.metadata_version());
            if level < before {
                tracing::info!(%level, "metadata.version downgraded; replacing the log with a snapshot");
                while let Err(error @ Error::Snapshot(_)) = self.quorum.snapshot_and_purge().await {
                    tracing::warn!(%error, "snapshot after metadata.version downgrade failed; retrying");
                    sleep(RETRY_PAUSE).await;
                }
            }
            previous = current;
        }
    }
}
