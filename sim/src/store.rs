//! The simulated store: a real store, with unsynced batches buffered on top of it.
//!
//! RocksDB has one write-ahead log, so a prefix of the batches survives a power loss, and a synced
//! batch makes all earlier ones durable. The model therefore buffers the batches since the last
//! sync, and a power loss keeps a random prefix of them. A process crash loses none, since the OS
//! has the writes; reopening the store makes them durable, like RocksDB's recovery. After a crash,
//! open handles reject every operation, so that no destructor can clean up.

mod damage;

use std::{
    collections::BTreeMap,
    ops::{Bound, Range},
    path::{Component, Path, PathBuf},
    sync::{Arc, MutexGuard},
};

use protocol::sync::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use store::{Batch, Durability, Entry, Error, Operation, Order, Store, Stores};

/// RocksDB's error message when its timer rejects a task, and the limit of retries.
const TIMER_BUSY: &str = "Failed to register periodic task";
const OPEN_ATTEMPTS_MAX: u32 = 1000;

/// A key that sorts after those of every store.
const KEYS_END: &[u8] = &[u8::MAX; 64];

/// The entries of each store of a machine, by its path.
pub(crate) type StoresSnapshot = BTreeMap<PathBuf, Vec<Entry>>;

/// A factory of stores that simulate crashes.
#[derive(Debug)]
pub(crate) struct SimStores {
    inner: Arc<dyn Stores>,
    /// The real directory that holds all stores, regardless of their simulated paths.
    root: PathBuf,
    volumes: Mutex<BTreeMap<PathBuf, Arc<Mutex<Volume>>>>,
    rng: Mutex<StdRng>,
}

/// The state of one store, whether open or closed.
#[derive(Debug, Default)]
struct Volume {
    /// The real store, while a process has it open.
    base: Option<Arc<dyn Store>>,
    /// The number of times that the volume was opened. It invalidates older handles.
    openings: u64,
    /// The unsynced batches, in write order.
    unsynced: Vec<Batch>,
    /// The combined effect of the unsynced batches. `None` marks a deleted key.
    overlay: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// The number of writes until an injected failure.
    fails_after: Option<u32>,
    /// Whether a write has failed since the volume was opened.
    has_failed: bool,
}

impl SimStores {
    /// Wraps `inner`, whose stores are kept in the existing directory `root`. The seed determines
    /// which batches a power loss drops.
    #[must_use]
    pub(crate) fn new(inner: Arc<dyn Stores>, root: &Path, seed: u64) -> Arc<Self> {
        let rng = Mutex::new(StdRng::seed_from_u64(seed));
        Arc::new(Self { inner, root: root.to_owned(), volumes: Mutex::default(), rng })
    }

    /// The real store's directory: one level below the root.
    fn real_path(&self, path: &Path) -> PathBuf {
        let names = path.components().filter_map(|component| match component {
            Component::Normal(name) => name.to_str(),
            _ => None,
        });
        self.root.join(names.collect::<Vec<_>>().join("."))
    }

    /// Simulates a process crash: closes all stores, and keeps all writes.
    pub(crate) fn crash_process(&self) {
        for volume in self.volumes.lock().values() {
            volume.lock().close();
        }
    }

    /// Simulates a power loss: keeps a random prefix of the unsynced batches. Returns the number of
    /// batches lost.
    pub(crate) fn lose_power(&self) -> usize {
        let mut lost = 0;
        for volume in self.volumes.lock().values() {
            let mut volume = volume.lock();
            volume.close();
            let kept = self.rng.lock().random_range(0..=volume.unsynced.len());
            lost += volume.unsynced.len() - kept;
            volume.unsynced.truncate(kept);
        }
        lost
    }

    /// Makes every open store fail after `writes` more writes, until it is reopened. RocksDB
    /// behaves like this when it cannot write its write-ahead log.
    pub(crate) fn fail_after(&self, writes: u32) {
        for volume in self.volumes.lock().values() {
            let mut volume = volume.lock();
            volume.fails_after = volume.base.is_some().then_some(writes);
        }
    }

    /// Whether a write to a store has failed since it was last opened. A node that is exiting for that
    /// reason may have closed it already.
    #[must_use]
    pub(crate) fn has_failed(&self) -> bool {
        self.volumes.lock().values().any(|volume| volume.lock().has_failed)
    }

    /// Cancels the injected failures that have not occurred yet.
    pub(crate) fn cancel_failures(&self) {
        for volume in self.volumes.lock().values() {
            volume.lock().fails_after = None;
        }
    }

    /// Damages the files of a closed store, so that it loses synced data.
    pub(crate) fn damage(&self, path: &Path) -> anyhow::Result<()> {
        let real_path = self.real_path(path);
        // The real store has never been synced, so sync it first to give it durable data to lose.
        self.open_base(&real_path)?.write(Batch::new(), Durability::Synced)?;
        Ok(damage::inject(&real_path, &mut self.rng.lock())?)
    }

    /// Copies the entries of all stores. They must be closed.
    pub(crate) fn snapshot(&self) -> Result<StoresSnapshot, Error> {
        let paths: Vec<PathBuf> = self.volumes.lock().keys().cloned().collect();
        let mut snapshot = StoresSnapshot::new();
        for path in paths {
            let entries =
                self.open(&path)?.scan(b"".as_slice()..KEYS_END, Order::Ascending, usize::MAX)?;
            snapshot.insert(path, entries);
        }
        Ok(snapshot)
    }

    /// Replaces all stores with those of a snapshot. They must be closed.
    pub(crate) fn roll_back(&self, snapshot: &StoresSnapshot) -> Result<(), Error> {
        self.destroy_all()?;

        for (path, entries) in snapshot {
            let mut batch = Batch::new();
            for (key, value) in entries {
                batch.put(key.clone(), value.clone());
            }
            self.open(path)?.write(batch, Durability::Synced)?;
        }
        Ok(())
    }

    /// Destroys all stores, to simulate a new disk. They must be closed.
    ///
    /// # Errors
    /// A store is open, or its real files cannot be removed.
    pub(crate) fn destroy_all(&self) -> Result<(), Error> {
        let paths: Vec<PathBuf> = self.volumes.lock().keys().cloned().collect();
        paths.iter().try_for_each(|path| self.destroy(path))
    }
}

impl SimStores {
    /// Opens the real store, with retries. RocksDB's timer is a real thread on the real clock.
    /// While it briefly runs a task, it rejects new tasks scheduled by the simulated clock, which
    /// is behind.
    fn open_base(&self, real_path: &Path) -> Result<Arc<dyn Store>, Error> {
        for _ in 0..OPEN_ATTEMPTS_MAX {
            match self.inner.open(real_path) {
                Err(Error::Open { reason, .. }) if reason.contains(TIMER_BUSY) => {
                    std::thread::yield_now();
                }
                opened => return opened,
            }
        }
        self.inner.open(real_path)
    }
}

impl Stores for SimStores {
    fn open(&self, path: &Path) -> Result<Arc<dyn Store>, Error> {
        let volume = Arc::clone(self.volumes.lock().entry(path.to_owned()).or_default());
        let opening = {
            let mut volume = volume.lock();
            if volume.base.is_some() {
                return Err(Error::InUse { path: path.to_owned() });
            }
            volume.base = Some(self.open_base(&self.real_path(path))?);
            volume.has_failed = false;
            volume.make_durable()?;
            volume.openings += 1;
            volume.openings
        };
        Ok(Arc::new(SimStore { path: path.to_owned(), volume, opening }))
    }

    fn destroy(&self, path: &Path) -> Result<(), Error> {
        let volume = self.volumes.lock().remove(path);
        if volume.as_ref().is_some_and(|volume| volume.lock().base.is_some()) {
            self.volumes.lock().extend(volume.map(|volume| (path.to_owned(), volume)));
            return Err(Error::InUse { path: path.to_owned() });
        }
        self.inner.destroy(&self.real_path(path))
    }
}

impl Volume {
    fn close(&mut self) {
        self.base = None;
        self.fails_after = None;
        self.overlay.clear();
    }

    /// Counts a write, and returns whether it fails.
    fn fails(&mut self) -> bool {
        self.has_failed |= self.fails_after == Some(0);
        self.fails_after = self.fails_after.map(|left| left.saturating_sub(1));
        self.has_failed
    }

    /// Writes the unsynced batches to the real store, which never loses data.
    fn make_durable(&mut self) -> Result<(), Error> {
        self.overlay.clear();
        let unsynced = std::mem::take(&mut self.unsynced);
        let Some(base) = &self.base else { return Ok(()) };
        unsynced.into_iter().try_for_each(|batch| base.write(batch, Durability::Buffered))
    }

    fn write_unsynced(&mut self, base: &dyn Store, batch: Batch) -> Result<(), Error> {
        for operation in batch.operations() {
            match operation.clone() {
                Operation::Put { key, value } => {
                    self.overlay.insert(key, Some(value));
                }
                Operation::Delete { key } => {
                    self.overlay.insert(key, None);
                }
                Operation::DeleteRange { start, end } => {
                    for (key, _) in base.scan(&start..&end, Order::Ascending, usize::MAX)? {
                        self.overlay.insert(key, None);
                    }
                    for (key, value) in &mut self.overlay {
                        if (&start..&end).contains(&key) {
                            *value = None;
                        }
                    }
                }
            }
        }
        self.unsynced.push(batch);
        Ok(())
    }

    fn scan(
        &self,
        base: &dyn Store,
        range: Range<&[u8]>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<Entry>, Error> {
        if self.overlay.is_empty() || range.is_empty() {
            return base.scan(range, order, limit);
        }
        let below = base.scan(range.clone(), Order::Ascending, usize::MAX)?;
        let mut merged: BTreeMap<_, _> = below.into_iter().collect();
        let bounds = (Bound::Included(range.start), Bound::Excluded(range.end));
        for (key, value) in self.overlay.range::<[u8], _>(bounds) {
            match value {
                Some(value) => merged.insert(key.clone(), value.clone()),
                None => merged.remove(key),
            };
        }
        Ok(match order {
            Order::Ascending => merged.into_iter().take(limit).collect(),
            Order::Descending => merged.into_iter().rev().take(limit).collect(),
        })
    }
}

/// A process's handle to a volume. Dropping it closes the volume without a sync.
#[derive(Debug)]
struct SimStore {
    path: PathBuf,
    volume: Arc<Mutex<Volume>>,
    opening: u64,
}

impl SimStore {
    /// The volume and its real store, or an error if the process has crashed.
    fn alive(
        &self,
        operation: &'static str,
    ) -> Result<(MutexGuard<'_, Volume>, Arc<dyn Store>), Error> {
        let volume = self.volume.lock();
        match &volume.base {
            Some(base) if volume.openings == self.opening => {
                let base = Arc::clone(base);
                Ok((volume, base))
            }
            _ => {
                let reason = "the process is dead".to_owned();
                Err(Error::Failed { operation, path: self.path.clone(), reason })
            }
        }
    }
}

impl Store for SimStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let (volume, base) = self.alive("get")?;
        match volume.overlay.get(key) {
            Some(value) => Ok(value.clone()),
            None => base.get(key),
        }
    }

    fn scan(&self, range: Range<&[u8]>, order: Order, limit: usize) -> Result<Vec<Entry>, Error> {
        let (volume, base) = self.alive("scan")?;
        volume.scan(&*base, range, order, limit)
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Error> {
        let (mut volume, base) = self.alive("write")?;
        if volume.fails() {
            let reason = "the device has failed".to_owned();
            return Err(Error::Failed { operation: "write", path: self.path.clone(), reason });
        }
        match durability {
            Durability::Synced => {
                volume.make_durable()?;
                base.write(batch, Durability::Buffered)
            }
            Durability::Buffered => volume.write_unsynced(&*base, batch),
        }
    }
}

impl Drop for SimStore {
    fn drop(&mut self) {
        let mut volume = self.volume.lock();
        if volume.openings == self.opening {
            volume.close();
        }
    }
}

#[cfg(test)]
mod tests;
