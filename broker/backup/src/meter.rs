//! A command's progress, and its rate limit.

use std::sync::Arc;

use protocol::sync::Mutex;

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
}

impl Meter {
    /// A meter with this limit. The default has none.
    #[must_use]
    pub fn new(bytes_per_second_max: Option<u64>) -> Self {
        todo!("package store")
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
        todo!("package store")
    }
}
