//! Starts the writeback of each completed MiB of a file, on one thread for each device.
//!
//! Left alone, the kernel flushes gigabytes at once. On ext4 an append then waits for the flusher's
//! block allocation, on an async worker and under its partition's lock.
//!
//! This is only a hint. `SYNC_FILE_RANGE_WRITE` without a wait flag does not consume a file's
//! writeback error, so the next sync still reports it.
#![allow(unsafe_code)] // Neither the standard library nor rustix wraps `sync_file_range`.

use std::{
    collections::{BTreeMap, VecDeque},
    fs::File,
    ops::Range,
    os::{fd::AsRawFd as _, unix::fs::MetadataExt as _},
    sync::{
        Arc, Weak,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
    time::Duration,
};

use protocol::sync::Mutex;

const STEP_BYTES: u64 = 1 << 20;

/// If a device falls further behind, the ranges are left to the kernel, which also slows the writers.
const QUEUED_MAX: usize = 4096;

/// The page cache absorbs a burst of this many ranges, which are then written with pauses, at about
/// 64 MiB/s. Only a longer backlog is written at the device's speed, which takes CPU time from requests.
const BURST_RANGES: usize = 1024;
const PAUSE: Duration = Duration::from_millis(15);

/// A queued range does not keep its file open.
type Job = (Weak<File>, Range<u64>);

static DEVICES: Mutex<BTreeMap<u64, SyncSender<Job>>> = Mutex::new(BTreeMap::new());

pub(super) fn after_write(file: &Arc<File>, written: &Range<u64>) {
    // The last step is left out, because an append to a page under writeback may have to wait.
    let completed = written.start / STEP_BYTES * STEP_BYTES..written.end / STEP_BYTES * STEP_BYTES;
    if !completed.is_empty()
        && let Ok(metadata) = file.metadata()
    {
        let mut devices = DEVICES.lock();
        let _best_effort = devices
            .entry(metadata.dev())
            .or_insert_with(start)
            .try_send((Arc::downgrade(file), completed));
    }
}

fn start() -> SyncSender<Job> {
    let (sender, jobs) = sync_channel(QUEUED_MAX);
    let _best_effort =
        thread::Builder::new().name("ottla-writeback".to_owned()).spawn(move || run(&jobs));
    sender
}

#[allow(clippy::disallowed_methods, reason = "the simulator has its own disk")]
fn run(jobs: &Receiver<Job>) {
    let mut backlog = VecDeque::new();
    while let Some((file, range)) = backlog.pop_front().or_else(|| jobs.recv().ok()) {
        backlog.extend(jobs.try_iter().take(BURST_RANGES - backlog.len()));
        if backlog.len() < BURST_RANGES && file.strong_count() > 0 {
            thread::sleep(PAUSE);
        }
        let Some(file) = file.upgrade() else { continue };
        let (start, len) = (range.start.cast_signed(), (range.end - range.start).cast_signed());
        // SAFETY: The call takes no pointer, and the descriptor is open.
        unsafe { libc::sync_file_range(file.as_raw_fd(), start, len, libc::SYNC_FILE_RANGE_WRITE) };
    }
}
