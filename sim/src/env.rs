//! The simulated wall clock and entropy.

use std::sync::atomic::{AtomicI64, Ordering};

use client::env::{Clock, Entropy};

use protocol::{Timestamp, sync::Mutex};
use rand::{Rng, SeedableRng, rngs::StdRng};
use tokio::time::Instant;

/// The wall-clock time at the start of every simulation: 2026-01-01, in Unix milliseconds.
const START_TIME_MS: i64 = 1_767_225_600_000;

/// The time on a clock without skew that started with the run. No such clock is ahead of it.
pub(crate) fn true_time() -> Timestamp {
    Timestamp(
        START_TIME_MS + i64::try_from(crate::trace::now().as_millis()).expect("a run is short"),
    )
}

/// A machine's wall clock: simulated time plus an adjustable skew.
#[derive(Debug)]
pub struct SkewedClock {
    started: Instant,
    skew_ms: AtomicI64,
}

impl SkewedClock {
    /// Creates a clock that counts from `started` and is off by `skew_ms`.
    #[must_use]
    pub fn new(started: Instant, skew_ms: i64) -> Self {
        Self { started, skew_ms: AtomicI64::new(skew_ms) }
    }

    /// Replaces the skew, which makes the clock jump.
    pub fn skew(&self, skew_ms: i64) {
        self.skew_ms.store(skew_ms, Ordering::SeqCst);
    }
}

impl Clock for SkewedClock {
    fn now(&self) -> Timestamp {
        let elapsed = i64::try_from(self.started.elapsed().as_millis())
            .expect("elapsed milliseconds fit an i64");
        Timestamp(START_TIME_MS + elapsed + self.skew_ms.load(Ordering::SeqCst))
    }
}

/// Random bytes derived from the seed.
#[derive(Debug)]
pub struct SeededEntropy(Mutex<StdRng>);

impl SeededEntropy {
    /// Creates an independent entropy source for one node.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(StdRng::seed_from_u64(seed)))
    }
}

impl Entropy for SeededEntropy {
    fn fill(&self, buffer: &mut [u8]) {
        self.0.lock().fill_bytes(buffer);
    }
}
