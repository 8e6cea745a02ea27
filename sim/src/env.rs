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

/// The largest step of a clock that a running node accepts at once.
const SMALL_STEP_MS_MAX: i64 = 10_000;

/// A machine's wall clock: simulated time plus an adjustable skew.
#[derive(Debug)]
pub(crate) struct SkewedClock {
    started: Instant,
    skew_ms: AtomicI64,
    /// The lowest skew that the machine's process may take for the right time.
    trusted_skew_ms: AtomicI64,
}

impl SkewedClock {
    /// Creates a clock that counts from `started` and is off by `skew_ms`.
    #[must_use]
    pub(crate) fn new(started: Instant, skew_ms: i64) -> Self {
        Self { started, skew_ms: AtomicI64::new(skew_ms), trusted_skew_ms: AtomicI64::new(skew_ms) }
    }

    /// Replaces the skew, which makes the clock jump.
    pub(crate) fn skew(&self, skew_ms: i64) {
        self.skew_ms.store(skew_ms, Ordering::SeqCst);

        let step_ms = skew_ms - self.trusted_skew_ms.load(Ordering::SeqCst);
        if step_ms.abs() <= SMALL_STEP_MS_MAX {
            self.may_be_trusted();
        }
    }

    /// Records that a process starts, which trusts the first time that it reads.
    pub(crate) fn process_started(&self) {
        self.trusted_skew_ms.store(self.skew_ms.load(Ordering::SeqCst), Ordering::SeqCst);
    }

    /// Records that the process may take the present time for the right one.
    pub(crate) fn may_be_trusted(&self) {
        self.trusted_skew_ms.fetch_min(self.skew_ms.load(Ordering::SeqCst), Ordering::SeqCst);
    }

    /// How far the process's vote for the majority's time may be behind the true time. To a process that
    /// has started with a late clock, the correction is a step forward, which counts only after an hour.
    pub(crate) fn vote_lag_ms(&self) -> i64 {
        let trusted_skew_ms = self.trusted_skew_ms.load(Ordering::SeqCst);
        -trusted_skew_ms.min(self.skew_ms.load(Ordering::SeqCst)).min(0)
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
pub(crate) struct SeededEntropy(Mutex<StdRng>);

impl SeededEntropy {
    /// Creates an independent entropy source for one node.
    #[must_use]
    pub(crate) fn new(seed: u64) -> Self {
        Self(Mutex::new(StdRng::seed_from_u64(seed)))
    }
}

impl Entropy for SeededEntropy {
    fn fill(&self, buffer: &mut [u8]) {
        self.0.lock().fill_bytes(buffer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_lags_after_a_correction_only_if_the_process_has_started_late() {
        for (has_restarted, lag_ms) in [(false, 0), (true, 60_000)] {
            let clock = SkewedClock::new(Instant::now(), 0);
            clock.skew(-60_000);
            if has_restarted {
                clock.process_started();
            }

            clock.skew(0);
            assert_eq!(clock.vote_lag_ms(), lag_ms);
        }
    }
}
