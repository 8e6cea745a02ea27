//! Deletes the objects of the remote logs that the metadata lists as `Deleting`.
//!
//! The active broker with the lowest id does the work. Its progress is only in memory: a successor
//! starts again from a listing, and two purgers at once do no harm. Heartbeats report the results.

mod pass;
mod schedule;

use std::sync::Arc;

use base::remote_storage::RemoteStorage;
use client::{backoff::Backoff, warnings::Warnings};
use metadata::{Purge, RemoteLogs};
use tiering::{ObjectKey, StoreError};
use tokio::time::{Instant, timeout};
use tracing::{error, info, warn};

use self::{pass::Pass, schedule::Schedule};
use crate::api::Broker;

/// Why a pass ended early.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("this broker's metadata could not be confirmed as current")]
    StaleMetadata,
    #[error("the metadata no longer calls for this purge")]
    Cancelled,
    #[error("{key} was written after the topic's deletion")]
    Undeleted { key: String },
}

struct Purger {
    broker: Arc<Broker>,
    remote: Arc<RemoteStorage>,
    schedule: Schedule,
    /// The remote logs that the schedule follows. `None` while this broker must not purge.
    planned: Option<Arc<RemoteLogs>>,
    warnings: Warnings,
}

/// Purges until the task is aborted. Without a `Deleting` remote log, it only follows the metadata.
pub(super) async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    let schedule = Schedule::new(remote.config.task_interval, remote.config.orphan_grace);
    let mut purger =
        Purger { broker, remote, schedule, planned: None, warnings: Warnings::default() };
    loop {
        let index = purger.broker.cluster.metadata.index();
        purger.follow_metadata();
        let now = Instant::now();
        match purger.schedule.next() {
            Some((due, purge)) if due <= now => purger.purge(&purge).await,
            Some((due, _)) => {
                let changed = purger.broker.cluster.metadata.wait_beyond(index);
                let _changed = timeout(due - now, changed).await;
            }
            None => purger.broker.cluster.metadata.wait_beyond(index).await,
        }
    }
}

impl Purger {
    fn follow_metadata(&mut self) {
        let cluster = &self.broker.cluster;
        let image = cluster.metadata.owned_image();
        let first = image.brokers().iter().find(|broker| broker.is_active());
        let may_purge =
            first.is_some_and(|it| it.id == cluster.node_id) && !image.recovery().is_open;
        let logs = may_purge.then(|| image.remote_logs());
        if logs.map(Arc::as_ptr) != self.planned.as_ref().map(Arc::as_ptr) {
            let purges = logs.map(|_| image.remote_log_purges(&cluster.cluster_id));
            self.schedule.update(purges.unwrap_or_default(), Instant::now());
            self.planned = logs.cloned();
            self.report();
        }
    }

    fn report(&self) {
        let purged = &self.broker.cluster.purged_remote_logs;
        *purged.lock() = self.schedule.purged();
    }

    async fn purge(&mut self, purge: &Purge) {
        // In another store, the pass would find nothing, and the objects would stay for good.
        let (remote, cluster) = (Arc::clone(&self.remote), Arc::clone(&self.broker.cluster));
        match remote.in_store(cluster.store_identity(), Box::pin(self.pass(purge))).await {
            Ok(has_found_objects) => {
                self.warnings.end();
                if self.schedule.passed(purge, has_found_objects, Instant::now()) {
                    info!(prefixes = ?purge.prefixes, "purged a deleted remote log");
                    self.report();
                }
            }
            Err(Interruption::Cancelled) => {}
            Err(Interruption::Undeleted { key }) => {
                error!(
                    prefixes = ?purge.prefixes, key,
                    "keeping the objects of a deleted topic, because it was undeleted in a history that the metadata \
                     has lost; restore it to another cluster with `ottla restore`, or delete these prefixes"
                );
                self.schedule.abandon(purge);
                self.report();
            }
            Err(error) => {
                if self.warnings.are_due() {
                    warn!(prefixes = ?purge.prefixes, %error, "purge of a remote log failed; retrying");
                }

                let config = &self.remote.config;
                let backoff =
                    Backoff { first: config.retry_backoff, max: config.retry_backoff_max };
                let entropy = &*self.broker.env.entropy;
                self.schedule
                    .failed(purge, |failures| Instant::now() + backoff.after(failures, entropy));
            }
        }
    }

    /// Fails if the bucket shows that the topic has outlived its deletion.
    async fn check_was_not_undeleted(&mut self, purge: &Purge) -> Result<(), Interruption> {
        let own = purge.prefixes.first().filter(|_| !purge.trashed_in.is_empty());
        let Some(prefix) = own.map(|prefix| format!("{prefix}/")) else { return Ok(()) };

        let mut later = None;
        let visit = |key: &str| {
            if let Some(object) = ObjectKey::parse(key)
                && purge.is_after_deletion(object.directory.partition, object.id.leader_epoch)
            {
                later = Some(key.to_owned());
            }
        };
        self.remote.bucket.visit_keys(&prefix, visit).await?;
        later.map_or(Ok(()), |key| Err(Interruption::Undeleted { key }))
    }

    /// Deletes all objects of a purge. Returns whether there were any.
    async fn pass(&mut self, purge: &Purge) -> Result<bool, Interruption> {
        self.check_was_not_undeleted(purge).await?;

        let mut pass = Pass::new(&purge.prefixes);
        while let Some((prefix, after)) = pass.next_listing() {
            let listing = self.remote.bucket.list(prefix, after).await?;
            for keys in pass.on_listing(listing).into_iter().filter(|keys| !keys.is_empty()) {
                // A disaster recovery may have brought the topic back.
                let barrier = self.broker.read_barrier.wait(Instant::now()).await;
                barrier.map_err(|_| Interruption::StaleMetadata)?;
                self.follow_metadata();
                if !self.schedule.contains(purge) {
                    return Err(Interruption::Cancelled);
                }
                self.remote.bucket.delete(&keys).await?;
            }
        }
        Ok(pass.has_found_objects())
    }
}
