#![doc = include_str!("../README.md")]

mod batch;
pub mod conformance;
mod memory;
mod rocks;

pub use batch::{Batch, Operation};
pub use memory::MemoryStores;
pub use rocks::RocksStores;

use std::{
    fmt::Debug,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

/// An open store: an ordered map of byte keys to byte values. Keys that begin with 17 bytes of
/// `0xff` are reserved.
///
/// All methods block, and a synced write waits for the disk. They may be called from any thread;
/// writes are serialized.
pub trait Store: Send + Sync + Debug + 'static {
    /// The value of a key, if it has one.
    ///
    /// # Errors
    /// [`Error::Failed`] on an I/O error or corrupt data.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// Reads at most `limit` entries with keys in `range` (start inclusive, end exclusive) from one
    /// consistent snapshot. An inverted range is empty.
    ///
    /// # Errors
    /// As [`Store::get`].
    fn scan(&self, range: Range<&[u8]>, order: Order, limit: usize) -> Result<Vec<Entry>, Error>;

    /// Writes a batch atomically, also across a crash.
    ///
    /// # Errors
    /// [`Error::Failed`]. The batch may or may not be present after a restart, and the store should
    /// not be used again: a failed sync must not be retried, because the OS may have dropped the
    /// dirty pages.
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Error>;
}

/// Opens stores.
pub trait Stores: Send + Sync + Debug + 'static {
    /// Opens the store in a directory, which is created, with its parents, if it's missing. The
    /// store is closed when the last reference to it is dropped.
    ///
    /// # Errors
    /// [`Error::InUse`] if the store is already open, and [`Error::Open`] for any other failure.
    fn open(&self, path: &Path) -> Result<Arc<dyn Store>, Error>;

    /// Deletes the store in a directory with all of its data, even if it can no longer be opened.
    ///
    /// # Errors
    /// [`Error::InUse`] if the store is open, and [`Error::Open`] for any other failure.
    fn destroy(&self, path: &Path) -> Result<(), Error>;
}

/// A key and its value.
pub type Entry = (Vec<u8>, Vec<u8>);

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// From the smallest key.
    Ascending,
    /// From the greatest key.
    Descending,
}

/// The durability of a write when it returns.
///
/// Both kinds share one write-ahead log, so the durable writes are always a prefix of all writes,
/// and a synced write makes every earlier one durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The write survives a power loss.
    Synced,
    /// The write survives a process crash, but not a power loss.
    Buffered,
}

/// A store failure.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The store is already open, in this process or another.
    #[error("the store in {} is in use by another process", path.display())]
    InUse {
        /// The store's directory.
        path: PathBuf,
    },
    /// The store cannot be opened.
    #[error("the store in {} cannot be opened: {reason}", path.display())]
    Open {
        /// The store's directory.
        path: PathBuf,
        /// The implementation's error message.
        reason: String,
    },
    /// A read or a write failed.
    #[error("{operation} failed in the store in {}: {reason}", path.display())]
    Failed {
        /// The failed operation: `get`, `scan` or `write`.
        operation: &'static str,
        /// The store's directory.
        path: PathBuf,
        /// The implementation's error message.
        reason: String,
    },
}

impl Error {
    /// Whether the stored data is corrupt, so that a retry cannot succeed.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Open { reason, .. } | Self::Failed { reason, .. } => {
                reason.starts_with("Corruption")
            }
            Self::InUse { .. } => false,
        }
    }
}
