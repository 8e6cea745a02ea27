//! The stores that hold a coordinator's views: one per log directory, open while a shard uses it.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use store::{Store, Stores};
use tracing::warn;

use crate::runtime::Shutdown;

#[derive(Debug)]
pub(super) struct ViewStores {
    stores: Arc<dyn Stores>,
    /// The store's directory within a log directory.
    directory: &'static str,
    opened: Mutex<BTreeMap<PathBuf, Opened>>,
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
        Self { stores, directory, opened: Mutex::default() }
    }

    pub(super) fn open(&self, log_dir: &Path) -> Result<OpenStore, store::Error> {
        let path = log_dir.join(self.directory);
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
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
        let health = StoreHealth::default();
        opened.insert(path, (Arc::downgrade(&store), health.clone()));
        Ok(OpenStore { store, health })
    }
}
