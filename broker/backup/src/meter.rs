//! A command's progress, and its rate limit.

use std::sync::Arc;

use base::{metrics::count, remote_storage::Pace};
use protocol::sync::Mutex;
use tokio::time::sleep;

/// The work that a command is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// Reading manifests and metadata.
    #[default]
    Planning,
    /// Copying or checking batches.
    Copying,
    /// Taking the cut, and copying the tails.
    Cutting,
    /// Writing the manifest, or the groups and settings.
    Finishing,
}

/// The progress at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The current work.
    pub stage: Stage,
    /// The bytes of batches so far.
    pub bytes: u64,
    /// An estimate of the final value of `bytes`.
    pub total_bytes: Option<u64>,
}

/// Counts and limits the bytes of one command. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Meter {
    progress: Arc<Mutex<Progress>>,
    pace: Arc<Pace>,
    bytes_per_second_max: Option<u64>,
}

impl Meter {
    /// A meter with this limit. The default has none.
    #[must_use]
    pub fn new(bytes_per_second_max: Option<u64>) -> Self {
        Self { bytes_per_second_max, ..Self::default() }
    }

    /// For a progress bar, which polls it.
    #[must_use]
    pub fn progress(&self) -> Progress {
        *self.progress.lock()
    }

    pub(crate) fn set_stage(&self, stage: Stage) {
        self.progress.lock().stage = stage;
    }

    pub(crate) fn set_total(&self, bytes: u64) {
        self.progress.lock().total_bytes = Some(bytes);
    }

    /// Counts bytes, and waits as long as the limit requires.
    pub(crate) async fn pass(&self, bytes: usize) {
        let turn = self.pace.take_turn(count(bytes), self.bytes_per_second_max);
        while let Some(pause) = turn.pause(self.bytes_per_second_max) {
            sleep(pause).await;
        }

        self.progress.lock().bytes += count(bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clones_share_the_count_and_the_limit() {
        let meter = Meter::new(Some(1000));
        let clone = meter.clone();

        meter.pass(3000).await;
        assert!(clone.pass(1).now_or_never().is_none());
        clone.pass(5).await;
        assert_eq!(meter.progress().bytes, 3005);
    }

    #[tokio::test]
    async fn default_never_waits() {
        let meter = Meter::default();
        assert!((0..3).all(|_| meter.pass(1 << 30).now_or_never().is_some()));
    }
}
