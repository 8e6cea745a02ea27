//! The time limit of a reader in a healed cluster.
//!
//! A seed may draw chunks of 256 bytes and one download at a time. The store's latency then allows only about a hundred
//! records per second, whatever the broker does. So that latency does not count, but only once records arrive: a reader
//! that gets none fails within the limit, even if the downloads go on.

use std::time::Duration;

use anyhow::{Result, anyhow};
use tokio::time::{Instant, timeout};

use crate::object_store::download_time;

#[derive(Debug)]
pub(super) struct ReadDeadline {
    started_at: Instant,
    time_max: Duration,
    download_time_before: Duration,
    /// The time that does not count.
    excused: Duration,
}

impl ReadDeadline {
    pub(super) fn after(time_max: Duration) -> Self {
        Self {
            started_at: Instant::now(),
            time_max,
            download_time_before: download_time(),
            excused: Duration::ZERO,
        }
    }

    /// Excuses the downloads so far. Parallel ones excuse no more than the time that has passed.
    pub(super) fn records_arrived(&mut self) {
        let downloading = download_time().saturating_sub(self.download_time_before);
        self.excused = downloading.min(self.started_at.elapsed());
    }

    /// Runs one step of the reader, or fails at the deadline.
    pub(super) async fn run<T>(&self, step: impl Future<Output = T>) -> Result<T> {
        let Self { time_max, excused, .. } = *self;
        let time_left = (time_max + excused).saturating_sub(self.started_at.elapsed());

        let result = if time_left.is_zero() { None } else { timeout(time_left, step).await.ok() };
        result.ok_or_else(|| anyhow!("timed out after {time_max:?}, and {excused:?} of downloads"))
    }
}
