//! Decides when an old memtable is flushed. RocksDB itself flushes only by size.
#![allow(clippy::disallowed_methods, reason = "a simulation's stores have no timer")]

use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use rocksdb::DB;
use rocksdb::properties::{self, PropName};

/// Room for a table and a new write-ahead log.
const FREE_BYTES_MIN: u64 = 16 << 20;
const FREE_INODES_MIN: u64 = 64;
/// For those two files, their directory, and the output of a compaction.
const FREE_DESCRIPTORS_MIN: usize = 8;
/// RocksDB's default for `level0_file_num_compaction_trigger`.
const LEVEL_0_COMPACTION_TRIGGER: u64 = 4;

#[derive(Debug)]
pub(super) struct FlushTimer {
    interval: Duration,
    started: Instant,
}

impl FlushTimer {
    pub(super) fn start(interval: Duration) -> Self {
        Self { interval, started: Instant::now() }
    }

    /// Returns whether the interval has passed. If so, the next one begins.
    pub(super) fn restart_if_due(&mut self) -> bool {
        let is_due = self.started.elapsed() >= self.interval;
        if is_due {
            self.started = Instant::now();
        }
        is_due
    }
}

/// Whether a flush can neither fail nor delay a write. The flush only saves memory, so it must not
/// stop a store whose writes still fit into the open, preallocated write-ahead log.
pub(super) fn is_safe(db: &DB) -> bool {
    let table_bytes = property(db, properties::TOTAL_SST_FILES_SIZE);

    !has_backlog(db)
        && table_bytes.is_some_and(|bytes| has_room(db.path(), bytes))
        && has_descriptors(db.path())
}

/// Whether a flush or a compaction is due or running. A further flush may then block its caller
/// until they end, and a compaction that fails never ends.
fn has_backlog(db: &DB) -> bool {
    let unflushed_memtables = property(db, properties::NUM_IMMUTABLE_MEM_TABLE);
    let level_0_files = property(db, &properties::num_files_at_level(0));

    unflushed_memtables != Some(0)
        || level_0_files.is_none_or(|files| files >= LEVEL_0_COMPACTION_TRIGGER)
}

/// Whether the volume has room for a flush, and for a compaction that rewrites all tables.
fn has_room(store: &Path, table_bytes: u64) -> bool {
    rustix::fs::statvfs(store).is_ok_and(|volume| {
        let free_bytes = volume.f_bavail.saturating_mul(volume.f_frsize);
        let counts_inodes = volume.f_files > 0;

        free_bytes.saturating_sub(table_bytes) >= FREE_BYTES_MIN
            && (!counts_inodes || volume.f_favail >= FREE_INODES_MIN)
    })
}

/// Whether the process can open the files of a flush. Only an attempt shows the system's limit too.
fn has_descriptors(store: &Path) -> bool {
    let attempts = (0..FREE_DESCRIPTORS_MIN).map(|_| File::open(store));
    attempts.collect::<Result<Vec<_>, _>>().is_ok()
}

fn property(db: &DB, name: &PropName) -> Option<u64> {
    db.property_int_value(name).ok().flatten()
}

#[cfg(test)]
mod tests {
    use rocksdb::{DB, Options};

    use super::{LEVEL_0_COMPACTION_TRIGGER, has_room, is_safe};

    #[test]
    fn flush_is_unsafe_until_a_due_compaction_has_run() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Options::default();
        options.create_if_missing(true);
        options.set_disable_auto_compactions(true);
        let db = DB::open(&options, dir.path()).unwrap();

        for _ in 0..LEVEL_0_COMPACTION_TRIGGER {
            assert!(is_safe(&db));
            db.put(b"key", b"value").unwrap();
            db.flush().unwrap();
        }
        assert!(!is_safe(&db));

        db.compact_range(None::<&[u8]>, None::<&[u8]>);
        assert!(is_safe(&db));
    }

    #[test]
    fn volume_needs_room_for_a_copy_of_the_tables() {
        let dir = tempfile::tempdir().unwrap();

        assert!(has_room(dir.path(), 0));
        assert!(!has_room(dir.path(), u64::MAX));
    }
}
