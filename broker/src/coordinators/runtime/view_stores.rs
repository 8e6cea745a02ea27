//! The stores that hold a coordinator's views: one per log directory, open while a shard uses it.
//!
//! A view is deleted when its partition leaves the log directory, and a store when its last view does.
//! Views that a crash left behind are deleted when their store is opened.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use arc_swap::ArcSwap;
use base::runtime::Shutdown;
use protocol::{PartitionIndex, TopicId, sync::Mutex};
use replica_manager::partition::Partition;
use store::{Batch, Durability, Order, Store, Stores};
use tracing::warn;

use super::view::key_range;

type Key = (TopicId, PartitionIndex);

/// The start of the keys that a store reserves. All views come before it.
const RESERVED_KEYS: [u8; 17] = [0xff; 17];

#[derive(Debug)]
pub(super) struct ViewStores {
    stores: Arc<dyn Stores>,
    /// The store's directory within a log directory.
    directory: &'static str,
    opened: Mutex<BTreeMap<PathBuf, Opened>>,
    /// The partitions of the coordinator's topic on this broker.
    hosted: ArcSwap<Vec<Weak<Partition>>>,
    view_locks: Mutex<BTreeMap<Key, Arc<tokio::sync::Mutex<()>>>>,
}

/// A store, which closes with its last view, and its health, which outlives it.
type Opened = (Weak<dyn Store>, StoreHealth);

/// The failure signals that all users of a store share.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreHealth {
    /// After a failed write a store may refuse all further calls, so all shards close and reopen
    /// it.
    pub(super) failed: Shutdown,
    /// A corrupt store is destroyed before it is reopened. The logs hold all of its contents.
    pub(super) corrupt: Shutdown,
}

#[derive(Debug)]
pub(super) struct OpenStore {
    pub(super) store: Arc<dyn Store>,
    pub(super) health: StoreHealth,
}

impl ViewStores {
    pub(super) fn new(stores: Arc<dyn Stores>, directory: &'static str) -> Self {
        Self {
            stores,
            directory,
            opened: Mutex::default(),
            hosted: ArcSwap::default(),
            view_locks: Mutex::default(),
        }
    }

    pub(super) fn set_hosted(&self, hosted: Vec<Weak<Partition>>) {
        self.hosted.store(Arc::new(hosted));
    }

    pub(super) fn is_hosted(&self, key: Key) -> bool {
        self.hosted.load().iter().filter_map(Weak::upgrade).any(|hosted| hosted.key() == key)
    }

    /// The hosted partitions whose logs are in `log_dir`.
    fn hosted_in(&self, log_dir: &Path) -> Vec<Key> {
        let hosted = self.hosted.load();
        let partitions = hosted.iter().filter_map(Weak::upgrade);
        partitions.filter(|it| it.log_dir().path() == log_dir).map(|it| it.key()).collect()
    }

    /// The lock that a shard holds for as long as it uses a partition's view.
    pub(super) fn view_lock(&self, key: Key) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.view_locks.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(key).or_default())
    }

    /// Deletes the view of a partition that has left `log_dir`. Blocks.
    pub(super) fn remove_view(&self, log_dir: &Path, (topic, index): Key) {
        if self.destroy_if_unused(log_dir) {
            return;
        }
        let removed = self.open(log_dir).and_then(|OpenStore { store, .. }| {
            let (mut batch, keys) = (Batch::new(), key_range(topic, index));
            batch.delete_range(keys.start, keys.end);
            store.write(batch, Durability::Buffered)
        });
        match removed {
            // If its last user is still closing the store, the next opening deletes the view.
            Ok(()) | Err(store::Error::InUse { .. }) => {}
            Err(error) => {
                warn!(%error, partition = %index, "failed to delete the view of a removed replica")
            }
        }
        // The store's other shards may have ended meanwhile.
        self.destroy_if_unused(log_dir);
    }

    /// Destroys the store in `log_dir` if it is closed and no hosted partition is there. Returns
    /// whether it is gone. Blocks.
    pub(super) fn destroy_if_unused(&self, log_dir: &Path) -> bool {
        let path = log_dir.join(self.directory);
        let mut opened = self.opened.lock();
        let is_open = opened.get(&path).is_some_and(|(store, _)| store.strong_count() > 0);
        if is_open || !self.hosted_in(log_dir).is_empty() {
            return false;
        }
        match self.stores.destroy(&path) {
            Ok(()) => {
                opened.remove(&path);
                true
            }
            // Its last user is still closing it, and destroys it afterwards.
            Err(store::Error::InUse { .. }) => false,
            Err(error) => {
                warn!(%error, "failed to destroy an unused coordinator store");
                false
            }
        }
    }

    pub(super) fn open(&self, log_dir: &Path) -> Result<OpenStore, store::Error> {
        let path = log_dir.join(self.directory);
        let mut opened = self.opened.lock();
        if let Some((store, health)) = opened.get(&path) {
            match store.upgrade() {
                Some(_) if health.failed.is_requested() => {
                    let reason = "the store has failed and is not yet closed".to_owned();
                    return Err(store::Error::Open { path, reason });
                }
                Some(store) => return Ok(OpenStore { store, health: health.clone() }),
                None if health.corrupt.is_requested() => self.stores.destroy(&path)?,
                None => {}
            }
        }
        let store = match self.stores.open(&path) {
            Err(error) if error.is_damage() => {
                warn!(%error, "coordinator store is corrupt; rebuilding it from the log");
                self.stores.destroy(&path)?;
                self.stores.open(&path)?
            }
            result => result?,
        };
        // No view of the store is in use yet. A failure shows again when one is.
        if let Err(error) = delete_other_views(&*store, &self.hosted_in(log_dir)) {
            warn!(%error, "failed to delete the views of removed replicas");
        }
        let health = StoreHealth::default();
        opened.insert(path, (Arc::downgrade(&store), health.clone()));
        Ok(OpenStore { store, health })
    }
}

/// Deletes all views but those of `kept`.
fn delete_other_views(store: &dyn Store, kept: &[Key]) -> Result<(), store::Error> {
    let mut kept: Vec<_> = kept.iter().map(|(topic, index)| key_range(*topic, *index)).collect();
    kept.sort_by(|a, b| a.start.cmp(&b.start));
    kept.push(RESERVED_KEYS.to_vec()..Vec::new());
    let mut from = Vec::new();
    for next in kept {
        if !store.scan(&from[..]..&next.start[..], Order::Ascending, 1)?.is_empty() {
            let mut batch = Batch::new();
            batch.delete_range(from, next.start);
            store.write(batch, Durability::Buffered)?;
        }
        from = next.end;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinators::runtime::View;

    const TOPIC: TopicId = protocol::Uuid([7; 16]);

    fn view(stores: &ViewStores, index: i32) -> View {
        View::new(stores.open("logs".as_ref()).unwrap(), TOPIC, PartitionIndex(index))
    }

    /// Views of partitions 0 to 3, each with the key `k`.
    fn filled() -> (ViewStores, Vec<View>) {
        let stores = ViewStores::new(Arc::new(store::MemoryStores::default()), "views");
        let views: Vec<_> = (0..4).map(|index| view(&stores, index)).collect();
        views.iter().for_each(|view| view.commit(1, vec![("k".into(), Some("v".into()))]));
        (stores, views)
    }

    fn have_key(views: &[View]) -> Vec<bool> {
        views.iter().map(|view| view.get(b"k").unwrap().is_some()).collect()
    }

    #[test]
    fn removing_a_view_keeps_the_others() {
        let (stores, views) = filled();
        stores.remove_view("logs".as_ref(), (TOPIC, PartitionIndex(1)));
        assert_eq!(have_key(&views), [true, false, true, true]);
    }

    #[test]
    fn only_the_views_of_kept_partitions_remain() {
        let (stores, views) = filled();
        let kept = [2, 0].map(|index| (TOPIC, PartitionIndex(index)));
        delete_other_views(&*stores.open("logs".as_ref()).unwrap().store, &kept).unwrap();
        assert_eq!(have_key(&views), [true, false, true, false]);
    }

    #[test]
    fn store_is_destroyed_only_once_it_is_closed() {
        let (stores, views) = filled();
        assert!(!stores.destroy_if_unused("logs".as_ref()));
        drop(views);
        assert!(stores.destroy_if_unused("logs".as_ref()));
    }
}
