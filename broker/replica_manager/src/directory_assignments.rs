//! Reports each replica's log directory to the controller with AssignReplicasToDirs, when the
//! metadata image has a different directory or none (KIP-858). That happens after a directory is
//! lost or replaced, and for every new partition on a broker with several directories.
//!
//! Until the report arrives, the controller does not elect a replica whose recorded directory is
//! gone. [`crate::log_dirs`] chooses the directory.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base::{
    cluster::ClusterView,
    runtime::{
        Supervisor,
        log::{debug, warn},
    },
};
use client::backoff::Backoff;
use protocol::{
    DirectoryId, TopicId,
    api::assign_replicas_to_dirs::{
        AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, AssignedDirectory,
        AssignedPartition, AssignedTopic,
    },
    limit,
    sync::Mutex,
    variation::Limit,
};
use tokio::{sync::Notify, task::JoinHandle, time::timeout};

use super::{Key, partition::Partition};

/// The most replicas in one request. Kafka has the same limit.
const ASSIGNMENTS_PER_REQUEST_MAX: Limit = limit!(2250, 1..=4);

/// The backoff after a failed request.
const RETRY_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(50), max: Duration::from_secs(1) };

/// The log directory of each partition.
type DirectoryMap = BTreeMap<Key, DirectoryId>;

/// The queue of directory assignments that differ from the metadata image.
#[derive(Debug, Default)]
pub(crate) struct DirectoryAssignments {
    /// The assignments that the controller has not yet acknowledged.
    pending: Mutex<DirectoryMap>,
    wake: Notify,
}

impl DirectoryAssignments {
    /// Queues a report if the partition's directory differs from `assigned_dir`, the one in the
    /// image.
    pub(crate) fn maybe_report(&self, partition: &Partition, assigned_dir: Option<DirectoryId>) {
        let dir_id = match assigned_dir {
            // The controller assumes that a LOST replica may still have its records. If the log
            // restarted empty, report that first, by unassigning the directory.
            Some(DirectoryId::LOST) if partition.is_new() => DirectoryId::ZERO,
            _ => partition.log_dir().id(),
        };
        self.report(partition.key(), dir_id, assigned_dir);
    }

    /// Queues a report unless `dir_id` is the directory in the image.
    pub(crate) fn report(&self, key: Key, dir_id: DirectoryId, assigned_dir: Option<DirectoryId>) {
        if assigned_dir == Some(dir_id) {
            self.pending.lock().remove(&key);
        } else {
            self.pending.lock().insert(key, dir_id);
            self.wake.notify_one();
        }
    }

    /// Reports a replica's directory as LOST, because its log cannot be opened or used. The
    /// controller then elects another leader.
    pub(crate) fn report_lost(&self, key: Key, assigned_dir: Option<DirectoryId>) {
        if assigned_dir != Some(DirectoryId::LOST) {
            self.pending.lock().insert(key, DirectoryId::LOST);
            self.wake.notify_one();
        }
    }

    /// Starts the task that sends the AssignReplicasToDirs requests.
    pub(crate) fn start(
        self: &Arc<Self>,
        supervisor: &Supervisor,
        cluster: &Arc<ClusterView>,
    ) -> JoinHandle<()> {
        let (assignments, cluster) = (Arc::clone(self), Arc::clone(cluster));
        supervisor.spawn("AssignReplicasToDirs sender", move || {
            run(Arc::clone(&assignments), Arc::clone(&cluster))
        })
    }

    /// The pending assignments that fit in one request.
    fn next_batch(&self) -> DirectoryMap {
        let pending = self.pending.lock();
        let batch = pending.iter().map(|(key, dir_id)| (*key, *dir_id));
        batch.take(ASSIGNMENTS_PER_REQUEST_MAX.get()).collect()
    }

    /// Removes an acknowledged assignment, unless the partition's directory has changed since.
    fn acknowledge(&self, key: &Key, dir_id: DirectoryId) {
        let mut pending = self.pending.lock();
        if pending.get(key) == Some(&dir_id) {
            pending.remove(key);
        }
    }
}

/// The sender loop. One request is in flight at a time.
async fn run(assignments: Arc<DirectoryAssignments>, cluster: Arc<ClusterView>) {
    let mut failures = 0;
    loop {
        let batch = assignments.next_batch();
        if batch.is_empty() {
            assignments.wake.notified().await;
        } else if send(&cluster, &assignments, batch).await {
            failures = 0;
        } else {
            // A change of the active controller ends the backoff early.
            let backoff = RETRY_BACKOFF.next(&mut failures);
            let _timed_out = timeout(backoff, cluster.active_controller.wait_for_change()).await;
        }
    }
}

/// Sends one request, and returns whether the controller responded for any partition. A rejected
/// assignment is not retried: its topic is deleted, or the replica has left this broker.
async fn send(
    cluster: &ClusterView,
    assignments: &DirectoryAssignments,
    batch: DirectoryMap,
) -> bool {
    let request = build_request(cluster, &batch);
    let response = match cluster.channel.call(&request, |response| response.error_code).await {
        Ok(response) if response.error_code.is_none() => response,
        Ok(AssignReplicasToDirsResponse { error_code, .. }) => {
            debug!(%error_code, "AssignReplicasToDirs request failed; retrying");
            return false;
        }
        Err(error) => {
            debug!(%error, "AssignReplicasToDirs request failed; retrying");
            return false;
        }
    };
    let mut has_results = false;
    for directory in response.directories {
        for topic in directory.topics {
            for result in topic.partitions {
                let key = (topic.topic_id, result.partition_index);
                if !result.error_code.is_none() {
                    let (topic, partition, error) = (key.0, key.1, result.error_code);
                    warn!(
                        %topic,
                        %partition,
                        %error,
                        "directory assignment rejected by the controller"
                    );
                }
                assignments.acknowledge(&key, directory.id);
                has_results = true;
            }
        }
    }
    has_results
}

fn build_request(cluster: &ClusterView, batch: &DirectoryMap) -> AssignReplicasToDirsRequest {
    let mut directories: BTreeMap<DirectoryId, BTreeMap<TopicId, Vec<AssignedPartition>>> =
        BTreeMap::new();
    for ((topic_id, index), dir_id) in batch {
        let partition = AssignedPartition { partition_index: *index };
        directories.entry(*dir_id).or_default().entry(*topic_id).or_default().push(partition);
    }
    let topic = |(topic_id, partitions)| AssignedTopic { topic_id, partitions };
    let directory = |(id, topics): (_, BTreeMap<_, _>)| AssignedDirectory {
        id,
        topics: topics.into_iter().map(topic).collect(),
    };
    AssignReplicasToDirsRequest {
        broker_id: cluster.node_id,
        broker_epoch: cluster.broker_epoch(),
        directories: directories.into_iter().map(directory).collect(),
    }
}

#[cfg(test)]
mod tests {
    use protocol::PartitionIndex;

    use super::*;

    fn key(index: usize) -> Key {
        (TopicId::ZERO, PartitionIndex(i32::try_from(index).unwrap()))
    }

    #[test]
    fn overflow_goes_into_the_next_request() {
        let assignments = DirectoryAssignments::default();
        let dir_id = protocol::Uuid([1; 16]);
        let keys = (0..=ASSIGNMENTS_PER_REQUEST_MAX.get()).map(key);
        assignments.pending.lock().extend(keys.map(|key| (key, dir_id)));
        let first = assignments.next_batch();
        assert_eq!(first.len(), ASSIGNMENTS_PER_REQUEST_MAX.get());
        first.iter().for_each(|(key, dir_id)| assignments.acknowledge(key, *dir_id));
        let last = key(ASSIGNMENTS_PER_REQUEST_MAX.get());
        assert_eq!(assignments.next_batch(), DirectoryMap::from([(last, dir_id)]));
    }

    #[test]
    fn stale_response_keeps_the_newer_assignment() {
        let assignments = DirectoryAssignments::default();
        let [old_dir, new_dir] = [1, 2].map(|number| protocol::Uuid([number; 16]));
        assignments.pending.lock().insert(key(0), new_dir);
        assignments.acknowledge(&key(0), old_dir);
        assert_eq!(assignments.next_batch(), DirectoryMap::from([(key(0), new_dir)]));
    }
}
