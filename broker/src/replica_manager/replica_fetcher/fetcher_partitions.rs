//! The set of partitions that one replica fetcher fetches.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures_util::FutureExt as _;
use tokio::sync::Notify;

use super::Key;
use crate::replica_manager::partition::Partition;

/// Updated when the metadata changes, and read by the fetcher before each fetch.
#[derive(Debug, Default)]
pub(super) struct FetcherPartitions {
    partitions: Mutex<BTreeMap<Key, Arc<Partition>>>,
    added: Notify,
}

impl FetcherPartitions {
    /// Adds partitions that are new or have a new leader epoch, and wakes the fetcher.
    pub(super) fn add(&self, added: Vec<Arc<Partition>>) {
        let added = added.into_iter().map(|partition| (partition.key(), partition));
        self.partitions().extend(added);
        self.added.notify_one();
    }

    /// Removes a partition. A fetch in flight may still return data for it, which is then
    /// discarded.
    pub(super) fn remove(&self, key: Key) {
        self.partitions().remove(&key);
    }

    /// The current partitions. Clears the pending wakeup, since the result includes all additions.
    pub(super) fn all(&self) -> Vec<(Key, Arc<Partition>)> {
        let _cleared = self.wait_for_added().now_or_never();
        let partitions = self.partitions();
        partitions.iter().map(|(key, partition)| (*key, Arc::clone(partition))).collect()
    }

    /// Waits until a partition is added after the last call of this method or
    /// [`FetcherPartitions::all`].
    pub(super) async fn wait_for_added(&self) {
        self.added.notified().await;
    }

    fn partitions(&self) -> MutexGuard<'_, BTreeMap<Key, Arc<Partition>>> {
        self.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
