//! Detects appends that a file system blocks.
//!
//! An append writes to the page cache on an async worker, under its partition's lock. If that write
//! hangs, the other workers soon wait for the lock too, and the broker serves nothing. So the heartbeats,
//! which run on other threads, sample two counters of each log directory.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use tokio::time::Instant;

/// Appends are blocked if none has ended for this long while one was in progress.
const BLOCKED_AFTER: Duration = Duration::from_secs(3);

/// That has to hold in this many samples, so that a pause of the whole process does not count.
const SAMPLES_MIN: u32 = 3;

/// The appends to one log directory.
#[derive(Debug, Default)]
pub struct Appends {
    started: AtomicU64,
    ended: AtomicU64,
}

/// An append in progress. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Append<'a>(&'a Appends);

impl Appends {
    pub(super) fn begin(&self) -> Append<'_> {
        self.started.fetch_add(1, Ordering::Relaxed);
        Append(self)
    }
}

impl Drop for Append<'_> {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::Relaxed);
    }
}

/// The samples of one directory's `Appends`.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppendWatch {
    /// While an append is in progress: the count of ended ones, since when, and the samples since.
    unchanged: Option<(u64, Instant, u32)>,
}

impl AppendWatch {
    /// Takes a sample, and returns whether the appends are blocked.
    pub fn is_blocked(&mut self, appends: &Appends, now: Instant) -> bool {
        let (started, ended) =
            (appends.started.load(Ordering::Relaxed), appends.ended.load(Ordering::Relaxed));
        let (_, since, samples) =
            self.unchanged.filter(|(count, ..)| *count == ended).unwrap_or((ended, now, 0));
        let samples = samples.saturating_add(1);
        self.unchanged = (started > ended).then_some((ended, since, samples));
        self.unchanged.is_some() && samples >= SAMPLES_MIN && now - since >= BLOCKED_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_are_blocked_only_while_none_ends() {
        let (appends, mut watch, start) =
            (Appends::default(), AppendWatch::default(), Instant::now());
        let mut sample = |seconds| watch.is_blocked(&appends, start + Duration::from_secs(seconds));
        assert!(!sample(0) && !sample(10) && !sample(20), "an idle directory is not blocked");
        let append = appends.begin();
        assert!(!sample(22) && !sample(60), "two samples may span a pause of the process");
        drop(appends.begin());
        assert!(!sample(62) && !sample(64) && sample(66));
        drop(append);
        assert!(!sample(68));
    }
}
