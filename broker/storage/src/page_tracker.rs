//! The bytes of a `.log` file that are known to be intact in the page cache, and those that were
//! given to sockets.
//!
//! Bytes are *verified* once this process has appended them, or has read them and checked their
//! batches. The device may damage its copy at any time, so they stay verified only until their
//! pages leave the page cache. The kernel does not report an eviction. Instead, every operation
//! that could bring a page back from the device first looks for evicted pages in its reach, and
//! forgets them: a read with its read-ahead, and an append to a partly filled page.

use std::{ops::Range, sync::MutexGuard};

use protocol::{bug, sync::Mutex};

use crate::{disk::File, range_set::RangeSet};

/// How far past its end a read may make the kernel read ahead: two windows of 32 MiB.
const READ_AHEAD_BYTES_MAX: u64 = 64 << 20;

/// How far before its start a read or write may load data: a page, block or compressed extent.
const BLOCK_BYTES_MAX: u64 = 128 << 10;

/// The state of a range of a file in the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Residency {
    /// All of it is cached and verified. Reading it starts no I/O.
    Verified,
    /// It is not verified, and is or may be cached. Reading it may start read-ahead.
    Unverified,
    /// Some of it is not cached.
    Uncached,
    /// It was verified, but the disk cannot tell whether it is still cached. It probably is, unless
    /// a read nearby has waited for the device.
    Unknown,
}

/// The state of one `.log` file, which all handles to that file share.
#[derive(Debug, Default)]
pub(crate) struct PageTracker(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    verified: RangeSet,
    /// The end of the last byte that a socket may have been given.
    shared_end: u64,
    /// The start of the range that a follower was last given.
    replicated_from: Option<u64>,
}

impl PageTracker {
    pub(crate) fn residency(&self, file: &dyn File, range: &Range<u64>) -> Residency {
        match file.is_cached(range) {
            Some(false) => Residency::Uncached,
            _ if !self.state().verified.contains(range) => Residency::Unverified,
            Some(true) => Residency::Verified,
            None => Residency::Unknown,
        }
    }

    pub(crate) fn mark_verified(&self, range: Range<u64>) {
        self.state().verified.insert(range);
    }

    /// Forgets all bytes from `position` on.
    pub(crate) fn forget_from(&self, position: u64) {
        self.state().verified.remove(&(position..u64::MAX));
    }

    /// Must precede every read that may load pages. If the disk cannot tell which pages are cached,
    /// all bytes in the read's reach are forgotten.
    pub(crate) fn before_read(&self, file: &dyn File, range: &Range<u64>) {
        let start = range.start.saturating_sub(BLOCK_BYTES_MAX);
        let reach = start..range.end.saturating_add(READ_AHEAD_BYTES_MAX);
        let verified = self.state().verified.within(&reach);
        for part in verified {
            if file.is_cached(&part) != Some(true) && !bug!(EvictedPagesStayVerified) {
                self.state().verified.remove(&part);
            }
        }
    }

    /// Must precede every append at `position`, which reads the last block if that was evicted.
    pub(crate) fn before_append(&self, file: &dyn File, position: u64) {
        if position > 0 && file.is_cached(&(position - 1..position)) == Some(false) {
            self.forget_from(position.saturating_sub(BLOCK_BYTES_MAX));
        }
    }

    /// Records that a socket may refer to the pages below `end`, from now on and without a time
    /// limit: the kernel does not report when the peer has read them.
    pub(crate) fn share(&self, end: u64) {
        let mut state = self.state();
        state.shared_end = state.shared_end.max(end);
    }

    /// Whether a socket may refer to a byte at or after `position`.
    pub(crate) fn is_shared_from(&self, position: u64) -> bool {
        position < self.state().shared_end
    }

    /// Records a follower's read from `position`, and returns whether the last one started there too.
    pub(crate) fn repeats_replication(&self, position: u64) -> bool {
        self.state().replicated_from.replace(position) == Some(position)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}
