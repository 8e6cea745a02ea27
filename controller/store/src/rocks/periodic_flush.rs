//! Decides when an old memtable is flushed. RocksDB itself flushes only by size.
#![allow(clippy::disallowed_methods, reason = "a simulation's stores have no timer")]

use std::path::Path;
use std::time::{Duration, Instant};

/// Room for a table, a new write-ahead log, and the compaction of a small store.
const FREE_BYTES_MIN: u64 = 16 << 20;
const FREE_INODES_MIN: u64 = 64;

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

/// Whether the volume of a store has room for the files of a flush. On a full volume, writes still
/// fit into the preallocated write-ahead log, but a failed flush would stop the store.
pub(super) fn has_room(store: &Path) -> bool {
    rustix::fs::statvfs(store).is_ok_and(|volume| {
        let free_bytes = volume.f_bavail.saturating_mul(volume.f_frsize);
        let counts_inodes = volume.f_files > 0;
        free_bytes >= FREE_BYTES_MIN && (!counts_inodes || volume.f_favail >= FREE_INODES_MIN)
    })
}
