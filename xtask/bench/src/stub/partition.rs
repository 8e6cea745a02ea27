//! One partition of the stub: a file and an in-memory index of its batches.

use super::Options;
use anyhow::{Context, Result, ensure};
use protocol::records::{set_base_offset, set_partition_leader_epoch, validate_produced};
use protocol::{LeaderEpoch, Offset};
use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex};
use std::time::Instant;

#[derive(Debug)]
pub(super) struct Partition {
    file: File,
    wrap_bytes: u64,
    log: Mutex<Log>,
}

#[derive(Debug, Default)]
struct Log {
    /// The file position of the next batch.
    position: u64,
    next_offset: i64,
    /// The batches that have not been overwritten, in offset order.
    batches: VecDeque<IndexEntry>,
}

#[derive(Debug, Clone, Copy)]
struct IndexEntry {
    base_offset: i64,
    position: u64,
    size: u64,
}

impl IndexEntry {
    fn end(self) -> u64 {
        self.position + self.size
    }
}

/// The file range and high watermark for a fetch response.
#[derive(Debug, Clone, Copy)]
pub(super) struct FetchRange {
    pub(super) high_watermark: i64,
    pub(super) position: u64,
    /// 0 if there are no records at the offset yet.
    pub(super) size: usize,
}

impl Partition {
    pub(super) fn create(directory: &Path, index: usize, options: &Options) -> Result<Self> {
        let path = directory.join(format!("partition-{index}"));
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path);
        Ok(Self {
            file: file.context("creating a partition's file")?,
            wrap_bytes: options.wrap_bytes,
            log: Mutex::default(),
        })
    }

    /// Validates a batch, assigns its offset in place and writes it. Returns the base offset.
    pub(super) fn append(&self, batch: &mut [u8]) -> Result<i64> {
        let header = validate_produced(batch).context("validating a batch")?;
        let mut log = self.log.lock().expect("mutex poisoned");
        let stored = log.allocate(batch.len(), self.wrap_bytes);
        set_base_offset(batch, Offset(stored.base_offset));
        set_partition_leader_epoch(batch, LeaderEpoch(0));
        self.file.write_all_at(batch, stored.position).context("writing a batch")?;
        log.next_offset += i64::from(header.record_count);
        Ok(stored.base_offset)
    }

    /// Finds whole batches, starting with the one that contains `offset`. The first batch may
    /// exceed `bytes_max`.
    pub(super) fn find(&self, offset: i64, bytes_max: u64) -> Result<FetchRange> {
        let log = self.log.lock().expect("mutex poisoned");
        let high_watermark = log.next_offset;
        if offset >= high_watermark {
            return Ok(FetchRange { high_watermark, position: 0, size: 0 });
        }
        let after = log.batches.partition_point(|batch| batch.base_offset <= offset);
        ensure!(after > 0, "offset {offset} has been overwritten");
        let IndexEntry { position, mut size, .. } = log.batches[after - 1];
        for batch in log.batches.range(after..) {
            if batch.position != position + size || size + batch.size > bytes_max {
                break;
            }
            size += batch.size;
        }
        Ok(FetchRange {
            high_watermark,
            position,
            size: usize::try_from(size).expect("size fits in usize"),
        })
    }

    pub(super) fn read(&self, found: FetchRange, into: &mut [u8]) -> Result<()> {
        self.file.read_exact_at(into, found.position).context("reading batches")
    }
}

impl Log {
    /// Allocates the next batch's position, and drops the batches that it overwrites from the
    /// index.
    fn allocate(&mut self, size: usize, wrap_bytes: u64) -> IndexEntry {
        let size = u64::try_from(size).expect("size fits in u64");
        if self.position + size > wrap_bytes {
            self.position = 0;
        }
        let stored = IndexEntry { base_offset: self.next_offset, position: self.position, size };
        let is_overwritten =
            |old: &IndexEntry| old.position < stored.end() && stored.position < old.end();
        while self.batches.front().is_some_and(is_overwritten) {
            self.batches.pop_front();
        }
        self.batches.push_back(stored);
        self.position = stored.end();
        stored
    }
}

/// Wakes fetches that are waiting for an append.
#[derive(Debug, Default)]
pub(super) struct AppendSignal {
    count: Mutex<u64>,
    arrived: Condvar,
    /// The number of waiters. With none, an append skips the wake-up system call.
    waiting: AtomicUsize,
}

impl AppendSignal {
    pub(super) fn notify(&self) {
        *self.count.lock().expect("mutex poisoned") += 1;
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.arrived.notify_all();
        }
    }

    /// The current append count. Read it before checking for records, so that no wake-up is missed.
    pub(super) fn append_count(&self) -> u64 {
        *self.count.lock().expect("mutex poisoned")
    }

    /// Waits for an append after the count `seen`. Returns false if the deadline passes first.
    pub(super) fn wait_until(&self, deadline: Instant, seen: u64) -> bool {
        let mut count = self.count.lock().expect("mutex poisoned");
        self.waiting.fetch_add(1, Ordering::SeqCst);
        while *count == seen {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                break;
            }
            count = self.arrived.wait_timeout(count, remaining).expect("mutex poisoned").0;
        }
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        *count != seen
    }
}
