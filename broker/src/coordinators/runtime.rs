//! The coordinator runtime, generic over the [`StateMachine`] and its records, like Kafka's
//! `CoordinatorRuntime`.
//!
//! Each hosted partition of the coordinator's topic has a [`Shard`]. On every replica it applies
//! committed records to a [`View`] in the store. On the leader it also loads the state machine from
//! that view, appends its records, responds once they are committed, and resigns with the leadership.
//! A failover therefore applies only the records of the last moment.

mod active;
mod apply_schedule;
mod lease;
mod log_chunk;
mod oversized_writes;
mod shard;
mod state_machine;
mod view;
mod view_stores;
mod view_update;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use arc_swap::ArcSwap;
use base::runtime::{blocking, offload, watchdog};
use metadata::ClusterImage;
use protocol::{ErrorCode, PartitionIndex, TopicName, TopicPartition, sync::Mutex};
use replica_manager::partition::Partition;
use store::Stores;
use tokio::task::JoinHandle;
use tracing::error;

pub(crate) use lease::Lease;
pub(super) use log_chunk::LogChunk;
pub(crate) use log_chunk::LogEntry;
pub(super) use shard::ShardContext;
pub(crate) use shard::{Shard, Work};
pub(crate) use state_machine::{BatchKind, Effects, RawRecord, StateMachine};
pub(crate) use view::{Keyspace, View};
use view_stores::ViewStores;
pub(crate) use view_update::ViewUpdate;

/// The shards of one kind of coordinator on this broker.
#[derive(Debug)]
pub(super) struct CoordinatorRuntime<M: StateMachine> {
    config: M::Config,
    context: ShardContext,
    stores: Arc<ViewStores>,
    shards: ArcSwap<BTreeMap<PartitionIndex, Arc<Shard<M>>>>,
    /// Locked while the set of shards changes.
    tasks: Mutex<Tasks<M>>,
}

#[derive(Debug)]
struct Tasks<M: StateMachine> {
    running: Vec<(Arc<Shard<M>>, JoinHandle<()>)>,
    /// Set at shutdown. A shard that started later would never be stopped.
    is_stopped: bool,
}

impl<M: StateMachine> CoordinatorRuntime<M> {
    pub(super) fn new(config: M::Config, context: ShardContext, stores: Arc<dyn Stores>) -> Self {
        Self {
            config,
            context,
            stores: Arc::new(ViewStores::new(stores, M::STORE_DIRECTORY)),
            shards: ArcSwap::default(),
            tasks: Mutex::new(Tasks { running: Vec::new(), is_stopped: false }),
        }
    }

    /// The partition that holds a key's records, if the topic exists.
    pub(super) fn partition_for(image: &ClusterImage, key: &str) -> Option<TopicPartition> {
        let topic = image.topics().get(M::TOPIC)?;
        let count = i32::try_from(topic.partitions().count()).ok().filter(|count| *count > 0)?;
        let partition = PartitionIndex(positive_hash(key) % count);
        Some(TopicPartition { topic: TopicName::from(M::TOPIC), partition })
    }

    /// The shard for a key, if this broker hosts its partition.
    ///
    /// # Errors
    /// NOT_COORDINATOR, also while the image lacks the topic. Java consumers before 3.9 retry that
    /// error, but give up on COORDINATOR_NOT_AVAILABLE (KAFKA-17279).
    pub(super) fn shard_for(
        &self,
        image: &ClusterImage,
        key: &str,
    ) -> Result<Arc<Shard<M>>, ErrorCode> {
        let partition = Self::partition_for(image, key).ok_or(ErrorCode::NotCoordinator)?;
        self.shard(partition.partition).ok_or(ErrorCode::NotCoordinator)
    }

    /// The shard of a partition, if this broker hosts it.
    pub(super) fn shard(&self, partition: PartitionIndex) -> Option<Arc<Shard<M>>> {
        self.shards.load().get(&partition).cloned()
    }

    pub(super) fn shards(&self) -> Vec<Arc<Shard<M>>> {
        self.shards.load().values().cloned().collect()
    }

    /// Starts a shard for each newly hosted partition of the topic, and stops those of removed ones.
    pub(super) fn update_partitions(&self, hosted: &[Arc<Partition>]) {
        let hosted = hosted.iter().filter(|partition| partition.topic().as_str() == M::TOPIC);
        let hosted: BTreeMap<_, _> =
            hosted.map(|partition| (partition.name().partition, partition)).collect();

        let mut tasks = self.tasks.lock();
        if tasks.is_stopped {
            return;
        }
        self.stores
            .set_hosted(hosted.values().map(|partition| Arc::downgrade(partition)).collect());
        tasks.running.retain(|(_, task)| !task.is_finished());

        let mut shards = BTreeMap::new();
        for (index, shard) in self.shards.load().iter() {
            let is_hosted = hosted
                .get(index)
                .is_some_and(|partition| Arc::ptr_eq(partition, shard.partition()));
            // A shard whose task panicked is replaced, and the new one loads from the log.
            if is_hosted && tasks.running.iter().any(|(running, _)| Arc::ptr_eq(running, shard)) {
                shards.insert(*index, Arc::clone(shard));
            } else {
                shard.stop();
            }
        }

        for (index, partition) in hosted {
            shards.entry(index).or_insert_with(|| {
                let shard =
                    Shard::new(Arc::clone(partition), self.config.clone(), self.context.clone());
                let running = run_shard(Arc::clone(&shard), Arc::clone(&self.stores));
                let movable = offload::movable(Box::pin(running));
                let task = tokio::spawn(watchdog::watched(M::TOPIC, Box::pin(movable)));
                tasks.running.push((Arc::clone(&shard), task));
                shard
            });
        }
        self.shards.store(Arc::new(shards));
    }

    /// Destroys the store of a log directory in the background, unless a hosted partition is there.
    pub(super) fn destroy_store_if_unused(&self, log_dir: &Path) {
        let (stores, log_dir) = (Arc::clone(&self.stores), log_dir.to_owned());
        drop(blocking::spawn(move || stores.destroy_if_unused(&log_dir)));
    }

    /// Stops all shards. Waiting requests fail with NOT_COORDINATOR.
    pub(super) async fn stop(&self) {
        let running = {
            let mut tasks = self.tasks.lock();
            tasks.is_stopped = true;
            self.shards.swap(Arc::default()).values().for_each(|shard| shard.stop());
            std::mem::take(&mut tasks.running)
        };
        for (shard, task) in running {
            if task.await.is_err() {
                error!(partition = %shard.partition().name(), "coordinator task panicked");
            }
        }
    }
}

/// Runs a shard, and then deletes its view if the partition has left this broker.
async fn run_shard<M: StateMachine>(shard: Arc<Shard<M>>, stores: Arc<ViewStores>) {
    let partition = Arc::clone(shard.partition());
    // After a removal and a new assignment, the previous shard may still be writing to the view.
    let view_lock = stores.view_lock(partition.key());
    let _exclusive = view_lock.lock().await;
    shard.run(Arc::clone(&stores)).await;
    if !stores.is_hosted(partition.key()) && !partition.log_dir().is_offline() {
        let removing = blocking::spawn(move || {
            stores.remove_view(partition.log_dir().path(), partition.key())
        });
        removing.await.expect("removing a view does not panic");
    }
}

/// Kafka's `Utils.abs(key.hashCode())`, so that a key keeps its partition when a cluster migrates.
fn positive_hash(text: &str) -> i32 {
    let hash = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(unit.into());
    text.encode_utf16().fold(0, hash).checked_abs().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_matches_kafka() {
        // The expected values are those of Java's `String.hashCode()`.
        for (group, expected) in
            [("", 0), ("a", 97), ("group", 98_629_247), ("\u{1F600}", 1_772_899)]
        {
            assert_eq!(positive_hash(group), expected, "{group}");
        }
        // This string hashes to `i32::MIN`, which has no absolute value. Kafka maps it to 0.
        assert_eq!(positive_hash("polygenelubricants"), 0);
    }
}
