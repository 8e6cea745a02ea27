//! Marks in the bucket the remote logs whose topics are in the trash, so that `ottla restore` leaves
//! them out, and removes the marker after an undelete. A purge deletes it with the other objects.
//!
//! The active broker with the lowest id does the work. Every step can be repeated, so its progress is
//! only in memory.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::remote_storage::RemoteStorage;
use client::warnings::Warnings;
use metadata::{ClusterImage, RemoteLogs};
use protocol::{LeaderEpoch, PartitionIndex, TopicId};
use tiering::{DeletionMarker, StoreError, seal};
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::api::Broker;

/// The pause after a pass that has failed.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// A change to a remote log's markers. The leader epoch is that of the topic's first partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Write { topic_id: TopicId, deleted_in: LeaderEpoch },
    Remove { topic_id: TopicId, before: LeaderEpoch },
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("this broker's metadata could not be confirmed as current")]
    StaleMetadata,
}

/// Never returns.
pub(super) async fn run(broker: Arc<Broker>, remote: Arc<RemoteStorage>) {
    let mut done = BTreeSet::new();
    let mut marked: Option<Arc<RemoteLogs>> = None;
    let mut warnings = Warnings::default();
    loop {
        let index = broker.cluster.metadata.index();
        let image = broker.cluster.metadata.owned_image();
        let first = image.brokers().iter().find(|candidate| candidate.is_active());
        let is_current = marked.as_ref().is_some_and(|logs| Arc::ptr_eq(logs, image.remote_logs()));
        let is_writer =
            first.is_some_and(|first| first.id == broker.id()) && image.may_write_store();

        if !is_current && is_writer {
            if let Err(error) = pass(&broker, &remote, &image, &mut done).await {
                if warnings.are_due() {
                    warn!(%error, "marking a deleted topic in the object store failed; retrying");
                }
                sleep(RETRY_BACKOFF).await;
                continue;
            }
            warnings.end();
            marked = Some(Arc::clone(image.remote_logs()));
        }
        broker.cluster.metadata.wait_beyond(index).await;
    }
}

/// Takes the steps that `image` calls for, except those that are `done`.
async fn pass(
    broker: &Broker,
    remote: &RemoteStorage,
    image: &ClusterImage,
    done: &mut BTreeSet<Step>,
) -> Result<(), Failure> {
    let steps = steps(image);
    done.retain(|step| steps.contains(step));

    for step in steps {
        if done.contains(&step) {
            continue;
        }

        // A marker that is written after the purge would stay for good.
        broker.read_barrier.wait(Instant::now()).await.map_err(|_| Failure::StaleMetadata)?;
        let current = broker.cluster.metadata.owned_image();
        let taking = Box::pin(take(step, &current, &broker.cluster.cluster_id, remote));
        remote.in_store(broker.cluster.store_identity(), taking).await?;
        done.insert(step);
    }
    Ok(())
}

fn steps(image: &ClusterImage) -> BTreeSet<Step> {
    let first = PartitionIndex(0);
    let writes = image.remote_logs().all_trashed().filter_map(|log| {
        let state = image.deleted_topics().by_id(log.topic_id)?.state()?;
        let deleted_in = state.topic.partition(first)?.leader_epoch;
        Some(Step::Write { topic_id: log.topic_id, deleted_in })
    });
    let removals = image.remote_logs().all_active().filter_map(|log| {
        let before = image.restorations().partition(log.topic_id, first)?.first_leader_epoch;
        Some(Step::Remove { topic_id: log.topic_id, before })
    });
    writes.chain(removals).collect()
}

/// Takes a step, unless the remote log has changed its state since.
async fn take(
    step: Step,
    image: &ClusterImage,
    cluster_id: &str,
    remote: &RemoteStorage,
) -> Result<(), StoreError> {
    match step {
        Step::Write { topic_id, .. } => {
            let log = image.remote_logs().trashed(topic_id);
            let Some((log, marker)) = log.zip(marker_of(image, topic_id)) else { return Ok(()) };
            remote.bucket.put(&marker.key(&log.prefix(cluster_id)), vec![seal(&marker)]).await
        }
        Step::Remove { topic_id, before } => {
            let Some(log) = image.remote_logs().active(topic_id) else { return Ok(()) };
            let directory = DeletionMarker::directory(&log.prefix(cluster_id));
            let mut keys = remote.bucket.list(&directory, None).await?.keys;

            // The topic may have been deleted again meanwhile.
            keys.retain(|key| {
                DeletionMarker::parse_key(key).is_some_and(|(_, epoch)| epoch < before)
            });
            remote.bucket.delete(&keys).await
        }
    }
}

fn marker_of(image: &ClusterImage, topic_id: TopicId) -> Option<DeletionMarker> {
    let deleted = image.deleted_topics().by_id(topic_id)?;
    let partitions = deleted.state()?.topic.partitions();
    let leader_epochs = partitions.map(|(_, partition)| partition.leader_epoch).collect();
    Some(DeletionMarker { deleted_at: deleted.deleted_at, leader_epochs })
}
