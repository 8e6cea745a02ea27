//! Searches the bucket for the cluster's remote logs after a disaster recovery. The log reports take the
//! result to the controller, whose metadata may lack some of them.
//!
//! The search does not end with the recovery. Metadata that names no store cannot tell a wrong one from its own, so the
//! right one may appear at any later time.

use std::{pin::pin, time::Duration};

use base::remote_storage::RemoteStorage;
use metadata::{ClusterImage, generation::FoundRemoteLog, record::QuorumGeneration};
use protocol::sync::Mutex;
use tiering::{LogSearch, StoreError};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::api::Broker;

/// How long the elections of a recovery wait for the search. It then goes on beside them.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The state of the search, which the log reports read.
#[derive(Debug, Default)]
pub(super) struct RemoteLogSearch(Mutex<Findings>);

#[derive(Debug, Default)]
struct Findings {
    /// The recovery whose search has ended, or has passed [`WAIT_MAX`].
    generation: QuorumGeneration,
    logs: Vec<FoundRemoteLog>,
}

impl RemoteLogSearch {
    /// Searches once after each start and each recovery of a recovered cluster. Returns only if the broker has no object store.
    pub(super) async fn run(&self, broker: &Broker) {
        let Some(remote) = &broker.replicas.remote else { return };
        let metadata = &broker.cluster.metadata;

        let mut searched = None;
        loop {
            let (index, image) = (metadata.index(), metadata.owned_image());
            let (generation, is_open) = (image.generation(), image.recovery().is_open);
            drop(image);
            if !generation.is_recovered() || searched == Some(generation) {
                metadata.wait_beyond(index).await;
                continue;
            }

            let mut search = pin!(search_until_success(broker, remote));
            let logs = if let Ok(logs) = timeout(WAIT_MAX, &mut search).await {
                logs
            } else {
                if is_open {
                    warn!(
                        "the object store is not searched yet; until it is, a topic that was \
                         tiered after the recovered metadata serves only its local records"
                    );
                }
                *self.0.lock() = Findings { generation, logs: Vec::new() };
                search.await
            };
            let is_own_store = !logs.is_empty() || broker.cluster.store_identity().is_some();
            *self.0.lock() = Findings { generation, logs };

            if is_own_store {
                searched = Some(generation);
            } else {
                let recovered = metadata.watch_until(|image| image.generation() != generation);
                let _recovered = timeout(remote.config.task_interval, recovered).await;
            }
        }
    }

    /// The found remote logs that the metadata lacks. `None` while the first report of a recovery
    /// has to wait for them.
    pub(super) fn report(
        &self,
        broker: &Broker,
        image: &ClusterImage,
    ) -> Option<Vec<FoundRemoteLog>> {
        let findings = self.0.lock();
        let is_awaited = broker.replicas.remote.is_some()
            && image.recovery().is_collecting
            && findings.generation != image.generation();

        let is_unknown =
            |log: &FoundRemoteLog| image.remote_logs().get(log.topic_id, log.generation).is_none();
        (!is_awaited).then(|| findings.logs.iter().copied().filter(is_unknown).collect())
    }
}

async fn search_until_success(broker: &Broker, remote: &RemoteStorage) -> Vec<FoundRemoteLog> {
    let cluster = &broker.cluster;
    loop {
        let search = Box::pin(search(remote, &cluster.cluster_id));
        match Box::pin(remote.in_store(cluster.store_identity(), search)).await {
            Ok(logs) => return logs,
            Err(error) => debug!(%error, "search for remote logs failed; retrying"),
        }
        sleep(remote.config.retry_backoff_max.min(WAIT_MAX)).await;
    }
}

async fn search(
    remote: &RemoteStorage,
    cluster_id: &str,
) -> Result<Vec<FoundRemoteLog>, StoreError> {
    let mut search = LogSearch::new(cluster_id);
    while let Some((prefix, after)) = search.next_listing() {
        let listing = remote.bucket.list(prefix, after).await?;
        search.add(&listing);
    }

    let generations = search.into_generations().into_iter();
    Ok(generations.map(|(topic_id, generation)| FoundRemoteLog { topic_id, generation }).collect())
}
