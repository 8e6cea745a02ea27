//! Migrates metadata from before the previous release, in a cluster that was stopped.
//!
//! 1. A controller with such metadata takes no part in Raft, and serves no broker, until it has found
//!    that no node runs an older release. If one does, it stops, and that release can run its data again.
//! 2. The elected leader saves a backup of the metadata.
//! 3. Only then is it active, and its first entry has the records of the migration. That entry is
//!    atomic, so after a crash the metadata is either migrated, or starts again at step 1.

mod rules;

use std::{fmt::Debug, io, path::PathBuf, sync::Arc, time::Duration};

use client::{env::Clock, warnings::Warnings};
use metadata::{Decision, MetadataVersion};
use protocol::sync::Mutex;
use tokio::time::{Instant, sleep};

pub(crate) use self::rules::BrokerBuilds;
use self::rules::{Evidence, Verdict};
use super::survey::{Peer, Survey};
use crate::{
    Error, blocking,
    disaster_recovery::backup::Backup,
    published::Published,
    quorum_bootstrap::REQUEST_TIMEOUT,
    quorum_loop::Proposer,
    raft::{MigrationStage, Quorum},
};

/// The way out for a node of this release in a running cluster whose `metadata.version` is too low.
pub const MIGRATION_ADVICE: &str = "Either stop all nodes, and then start them all with this \
    release, which migrates the metadata; or start this node with its former release, roll the \
    cluster to 0.4.0, and run `ottla cluster upgrade` there first";

/// The pause between two rounds, while the metadata is not migrated.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Keeps the metadata from before a migration.
pub trait MigrationBackup: Send + Sync + Debug + 'static {
    /// Writes a backup file durably, in place of an earlier one, and returns its path. Blocks.
    ///
    /// # Errors
    /// Any I/O error. The migration then waits, and tries again.
    fn save(&self, file: &[u8]) -> io::Result<PathBuf>;
}

/// The task that migrates the metadata, or stops this controller.
pub(crate) struct Migration {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub proposer: Proposer,
    pub survey: Survey,
    pub brokers: Arc<Mutex<BrokerBuilds>>,
    pub backup: Arc<dyn MigrationBackup>,
    pub clock: Arc<dyn Clock>,
    /// Within this time, every running broker contacts the controllers.
    pub session_timeout: Duration,
}

impl Migration {
    pub(crate) async fn run(self) {
        let _panic_guard = self.quorum.panic_guard("the metadata migration");
        let started_at = Instant::now();
        let mut warnings = Warnings::default();

        // A log that is replayed from its start may pass through old levels at any time.
        loop {
            let applied = self.published.current();
            if !applied.image.needs_migration() {
                self.published.wait_for_entry_after(applied.index()).await;
                continue;
            }

            let has_waited = started_at.elapsed() >= self.session_timeout;
            let peers = self.survey.peers(REQUEST_TIMEOUT).await;
            let silent: Vec<_> =
                peers.iter().filter_map(|peer| peer.build.as_ref().err()).collect();

            match self.assess(&peers, has_waited) {
                Verdict::Stop { node } => {
                    let level = applied.image.metadata_version().level();
                    return self.quorum.fail(Error::OlderNode { node, level });
                }
                Verdict::Wait if self.quorum.is_held() && warnings.are_due() => tracing::info!(
                    level = %applied.image.metadata_version(),
                    ?silent,
                    "the metadata needs a migration; waiting for the other nodes to start with \
                     this release"
                ),
                Verdict::Wait => {}
                Verdict::Proceed => {
                    self.quorum.set_migration_stage(MigrationStage::Voting);
                    if let Err(error) = self.migrate_if_elected().await
                        && warnings.are_due()
                    {
                        tracing::error!(%error, "cannot back up the metadata for its migration; retrying");
                    }
                }
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    fn assess(&self, peers: &[Peer], has_waited: bool) -> Verdict {
        // A newcomer's image is not the cluster's yet, and any image may have changed during the survey.
        let image = Arc::clone(&self.published.current().image);
        if self.quorum.is_catching_up() || !image.needs_migration() {
            return Verdict::Wait;
        }

        rules::assess(&Evidence {
            image: &image,
            voters: self.quorum.info().voters.len(),
            peers,
            brokers: &self.brokers.lock(),
            has_waited,
        })
    }

    async fn migrate_if_elected(&self) -> io::Result<()> {
        let Some(term) = self.quorum.elected_term() else { return Ok(()) };
        let applied = self.published.current();
        if !applied.image.needs_migration() {
            return Ok(());
        }

        let backup = Backup {
            cluster_id: self.survey.cluster_id.to_string(),
            node_id: self.survey.key.node_id,
            taken_at: self.clock.now(),
            index: applied.index(),
            committed_index: applied.index(),
            last_term: Some(term),
            term,
            latest_generation: applied.image.generation(),
            image: Arc::clone(&applied.image),
        };
        let destination = Arc::clone(&self.backup);
        let path = blocking::run(move || destination.save(&backup.encode())).await?;

        // The quorum loop puts the migration's records before any decision. If this node is deposed
        // meanwhile, the next leader starts again.
        self.quorum.set_migration_stage(MigrationStage::BackedUp { term });
        if self.proposer.submit(|_, _| Decision::unchanged(())).await.is_ok() {
            tracing::info!(
                from = %applied.image.metadata_version(),
                to = %MetadataVersion::PREVIOUS,
                backup = %path.display(),
                "migrated the metadata to a higher metadata.version"
            );
        }
        Ok(())
    }
}
