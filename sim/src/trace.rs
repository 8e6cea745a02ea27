//! The trace: the events of a run, each with its simulated time. Equal trace hashes show that two
//! runs of a seed were identical.

use std::{fmt, sync::Arc, time::Duration};

use madsim::time::TimeHandle;
use protocol::sync::Mutex;

use crate::journal::{self, Change};

/// The running hash of a run's trace lines. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trace(Arc<Mutex<Hash>>);

impl Trace {
    /// Adds a line. `RUST_LOG=sim=info` shows it.
    pub(crate) fn note(&self, line: impl fmt::Display) {
        let line = format!("{:.6} {line}", now().as_secs_f64());
        tracing::info!(target: "sim", "{line}");
        let mut hash = self.0.lock();
        hash.add(line.as_bytes());
        hash.add(b"\n");
        journal::record(Change::Note(line));
    }

    /// The hash of all lines.
    #[must_use]
    pub(crate) fn hash(&self) -> u64 {
        self.0.lock().0
    }
}

/// The simulated time since the start of the run.
pub(crate) fn now() -> Duration {
    TimeHandle::current().elapsed()
}

/// FNV-1a, which is small and stable across platforms and Rust versions.
#[derive(Debug)]
struct Hash(u64);

impl Default for Hash {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Hash {
    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
}
