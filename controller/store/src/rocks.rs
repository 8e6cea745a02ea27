//! The production store: RocksDB, tuned for a small memory footprint.
//!
//! The data is small (cluster metadata, the tail of the Raft log, committed consumer offsets), so
//! memory is better left to the page cache for the partitions.

mod integrity;
mod periodic_flush;

use std::{
    fs,
    ops::Range,
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBRecoveryMode, ErrorKind, FlushOptions,
    InfoLogger, IteratorMode, LogLevel, Options, ReadOptions, WriteBatch, WriteOptions,
};

use self::integrity::{Marker, RESERVED};
use self::periodic_flush::FlushTimer;
use crate::{Batch, Durability, Entry, Error, Operation, Order, Store, Stores};

/// The size of the read cache of uncompressed blocks. All stores share it, because each log directory has several.
const BLOCK_CACHE_BYTES: usize = 16 << 20;
static BLOCK_CACHE: std::sync::LazyLock<Cache> =
    std::sync::LazyLock::new(|| Cache::new_lru_cache(BLOCK_CACHE_BYTES));
/// A memtable's size; there are at most two, one being filled and one being flushed.
const MEMTABLE_BYTES: usize = 2 << 20;
/// A memtable keeps every overwritten value. A store with few writes would take hours to fill it, and
/// would then hold megabytes for a few kilobytes of data.
const MEMTABLE_AGE_MAX: Duration = Duration::from_secs(5 * 60);
/// Removes the blocks of a compacted file from the cache, which otherwise keeps them until it is
/// full. The bindings have no setter for this option.
const UNCACHE_OBSOLETE_FILES: &str = "uncache_aggressiveness=10000";
/// Above this total size of write-ahead logs, RocksDB flushes, which keeps the replay at startup
/// short.
const WAL_BYTES_MAX: u64 = 16 << 20;
/// One thread flushes, one compacts.
const BACKGROUND_JOBS: i32 = 2;
/// The space preallocated for a new manifest, and released at the next start. The manifest lists
/// only a few files.
const MANIFEST_BYTES: usize = 64 << 10;

/// Opens RocksDB databases.
#[derive(Clone, Copy, Debug)]
pub struct RocksStores {
    strict_recovery: bool,
    /// The age at which a write flushes the memtable. A simulation has none, so that a store's
    /// files depend only on its writes.
    memtable_age_max: Option<Duration>,
}

impl Default for RocksStores {
    fn default() -> Self {
        Self { strict_recovery: false, memtable_age_max: Some(MEMTABLE_AGE_MAX) }
    }
}

impl RocksStores {
    /// Opens stores that fail to open if the write-ahead log ends in an incomplete batch.
    ///
    /// In production, a torn tail is the normal result of a power loss and holds no synced data.
    /// Recovery then stops at the first incomplete batch (RocksDB's point-in-time mode), and
    /// [`RocksStores::open`] checks that no synced batch was lost. A simulation drops whole batches
    /// above this store, so there a torn tail is a bug, which this mode detects.
    #[must_use]
    pub fn strict() -> Self {
        Self { strict_recovery: true, memtable_age_max: None }
    }

    fn options(self) -> Options {
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&BLOCK_CACHE);

        let mut options = Options::default()
            .get_options_from_string(UNCACHE_OBSOLETE_FILES)
            .expect("the bindings' version of RocksDB has this option");
        options.create_if_missing(true);
        options.set_block_based_table_factory(&table);
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_write_buffer_size(MEMTABLE_BYTES);
        options.set_max_write_buffer_number(2);
        options.set_max_total_wal_size(WAL_BYTES_MAX);
        options.set_max_background_jobs(BACKGROUND_JOBS);
        options.set_wal_recovery_mode(if self.strict_recovery {
            DBRecoveryMode::AbsoluteConsistency
        } else {
            DBRecoveryMode::PointInTime
        });
        // Statistics need their own timers and writes, and are not used.
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        options.set_skip_stats_update_on_db_open(true);
        // Log to stderr, like the node. RocksDB's own log file would dump its options at every
        // start, in a thousand lines and as many writes.
        let logger = InfoLogger::new_stderr_logger(LogLevel::Warn, Some("rocksdb "));
        options.set_info_logger(logger);
        // Startup opens only a few files, which does not need the default 16 threads.
        options.set_max_file_opening_threads(1);
        options.set_max_open_files(64); // Part of the broker's descriptor reserve.
        options.set_manifest_preallocation_size(MANIFEST_BYTES);
        options
    }

    /// Opens an existing store without creating, changing or locking any file. Its writes fail.
    /// The caller must make sure that no process has the store open for writing.
    ///
    /// # Errors
    /// [`Error::Open`] if the store is missing or corrupt, or has lost synced writes.
    pub fn open_read_only(self, path: &Path) -> Result<Arc<dyn Store>, Error> {
        let failed = |reason| Error::Open { path: path.to_owned(), reason };
        let marker = Marker::in_directory(path);
        let synced = marker.read().map_err(|error| failed(error.to_string()))?;
        let (db, last) = self.verify(path, synced.unwrap_or(0)).map_err(failed)?;
        let writes = Mutex::new(Writes { last, marker, flush_timer: None });
        Ok(Arc::new(RocksStore { db, path: path.to_owned(), writes }))
    }

    /// Verifies a store read-only, because opening it for writing would make a loss permanent.
    /// Returns the database and the number of its last write, or the reason if it is corrupt or
    /// lacks synced writes.
    fn verify(self, path: &Path, synced: u64) -> Result<(DB, u64), String> {
        let as_damage = |error: rocksdb::Error| {
            let is_missing = error.as_ref().contains("No such file");
            match error.kind() {
                ErrorKind::Corruption => error.into_string(),
                ErrorKind::IOError if !is_missing => error.into_string(),
                _ => format!("Corruption: {error}"),
            }
        };
        let mut options = self.options();
        options.create_if_missing(false);
        let db = DB::open_for_read_only(&options, path, false).map_err(as_damage)?;
        db.iterator(IteratorMode::Start)
            .try_for_each(|entry| entry.map(drop))
            .map_err(as_damage)?;
        let last = integrity::last_write(&db, synced)?;
        Ok((db, last))
    }
}

/// Closes a store's directory to other users: the metadata has credentials, and deleted ones stay in its files for a
/// while. RocksDB reports a directory that cannot be created, and some volumes allow no change of a mode.
fn make_private(path: &Path) {
    let _exists = fs::DirBuilder::new().mode(0o700).create(path);
    let _is_not_allowed = fs::set_permissions(path, fs::Permissions::from_mode(0o700));
}

impl Stores for RocksStores {
    fn open(&self, path: &Path) -> Result<Arc<dyn Store>, Error> {
        let failed = |reason| Error::Open { path: path.to_owned(), reason };
        let marker = Marker::in_directory(path);
        let synced = marker.read().map_err(|error| failed(error.to_string()))?;
        if let Some(synced) = synced {
            self.verify(path, synced).map_err(failed)?;
        }
        make_private(path);
        let db = DB::open(&self.options(), path).map_err(|error| open_error(path, error))?;
        let last = integrity::last_write(&db, synced.unwrap_or(0)).map_err(failed)?;

        let flush_timer = self.memtable_age_max.map(FlushTimer::start);
        let writes = Mutex::new(Writes { last, marker, flush_timer });
        Ok(Arc::new(RocksStore { db, path: path.to_owned(), writes }))
    }

    fn destroy(&self, path: &Path) -> Result<(), Error> {
        // RocksDB would try to lock a file in the missing directory.
        if !path.exists() {
            return Ok(());
        }
        DB::destroy(&self.options(), path).map_err(|error| open_error(path, error))?;
        // Remove the marker last, so that a partly destroyed store counts as damaged.
        let removed = Marker::in_directory(path).remove();
        removed.map_err(|error| Error::Open { path: path.to_owned(), reason: error.to_string() })
    }
}

fn open_error(path: &Path, error: rocksdb::Error) -> Error {
    match is_locked(&error) {
        true => Error::InUse { path: path.to_owned() },
        false => Error::Open { path: path.to_owned(), reason: error.into_string() },
    }
}

/// Whether this or another process holds the database's lock file. RocksDB has no error code for
/// that, so this matches the messages of its POSIX environment.
fn is_locked(error: &rocksdb::Error) -> bool {
    let message = error.as_ref();
    message.contains("lock hold by current process") || message.contains("While lock file")
}

#[derive(Debug)]
struct RocksStore {
    db: DB,
    path: PathBuf,
    /// Held during a write, so that writes reach the log in the order of their numbers.
    writes: Mutex<Writes>,
}

#[derive(Debug)]
struct Writes {
    last: u64,
    marker: Marker,
    flush_timer: Option<FlushTimer>,
}

impl RocksStore {
    fn failed(&self, operation: &'static str, error: impl std::fmt::Display) -> Error {
        Error::Failed { operation, path: self.path.clone(), reason: error.to_string() }
    }

    /// Starts a flush of the memtable in the background, as RocksDB does for a full one.
    fn start_flush(&self) -> Result<(), Error> {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        self.db.flush_opt(&options).map_err(|error| self.failed("write", error))
    }
}

impl Store for RocksStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.db.get(key).map_err(|error| self.failed("get", error))
    }

    fn scan(&self, range: Range<&[u8]>, order: Order, limit: usize) -> Result<Vec<Entry>, Error> {
        let range = range.start..range.end.min(RESERVED);
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let mut bounds = ReadOptions::default();
        bounds.set_iterate_lower_bound(range.start);
        bounds.set_iterate_upper_bound(range.end);
        let mode = match order {
            Order::Ascending => IteratorMode::Start,
            Order::Descending => IteratorMode::End,
        };
        let mut entries = Vec::new();
        for entry in self.db.iterator_opt(mode, bounds).take(limit) {
            let (key, value) = entry.map_err(|error| self.failed("scan", error))?;
            entries.push((key.into_vec(), value.into_vec()));
        }
        Ok(entries)
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Error> {
        let mut writes = WriteBatch::default();
        for operation in batch.into_operations() {
            match operation {
                Operation::Put { key, .. } | Operation::Delete { key } if *key >= *RESERVED => {
                    return Err(self.failed("write", "the key is in the reserved range"));
                }
                Operation::Put { key, value } => writes.put(key, value),
                Operation::Delete { key } => writes.delete(key),
                // RocksDB rejects the whole batch if it contains an inverted range.
                Operation::DeleteRange { start, end } if *start < *end.as_slice().min(RESERVED) => {
                    writes.delete_range(&start[..], end.as_slice().min(RESERVED));
                }
                Operation::DeleteRange { .. } => {}
            }
        }
        let mut options = WriteOptions::default();
        options.set_sync(durability == Durability::Synced);

        let mut state = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        let is_flush_due = state.flush_timer.as_mut().is_some_and(FlushTimer::restart_if_due);
        if is_flush_due && periodic_flush::is_safe(&self.db) {
            self.start_flush()?;
        }

        let number = state.last + 1;
        integrity::chain(&mut writes, number);
        self.db.write_opt(writes, &options).map_err(|error| self.failed("write", error))?;
        state.last = number;
        match durability {
            Durability::Synced => state.marker.write(number).map_err(|e| self.failed("write", e)),
            Durability::Buffered => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
