//! Retry backoff, and throttling of repeated background operations.

use std::time::Duration;

use tokio::time::Instant;

use crate::{env::Entropy, error::Error};

/// The backoff after CONCURRENT_TRANSACTIONS. A transaction that closely follows another gets that
/// error until the markers of the first are written, which takes milliseconds.
const CONCURRENT_TRANSACTIONS_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(2), max: Duration::from_millis(100) };

/// Exponential backoff with jitter, so that clients that failed together do not retry together.
///
/// ```
/// use std::time::Duration;
///
/// use client::{backoff::Backoff, env::SystemEntropy};
///
/// let backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(1) };
/// let third = backoff.after(3, &SystemEntropy);
/// assert!((320..=480).contains(&third.as_millis()));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The first delay, before jitter.
    pub first: Duration,
    /// The maximum delay, before jitter.
    pub max: Duration,
}

impl Default for Backoff {
    /// Kafka's `retry.backoff.ms` and `retry.backoff.max.ms`.
    fn default() -> Self {
        Self { first: Duration::from_millis(100), max: Duration::from_secs(1) }
    }
}

impl Backoff {
    /// The delay after `failures` consecutive failures, counted from 1, with ±20 % jitter.
    #[must_use]
    pub fn after(&self, failures: u32, entropy: &dyn Entropy) -> Duration {
        let permille = 800 + u32::try_from(entropy.number() % 401).expect("below 401");
        self.without_jitter(failures).saturating_mul(permille) / 1000
    }

    /// The delay after `failures` consecutive failures, counted from 1.
    #[must_use]
    pub fn without_jitter(&self, failures: u32) -> Duration {
        self.first.saturating_mul(1 << failures.saturating_sub(1).min(20)).min(self.max)
    }

    /// Counts one more failure, and returns the delay after it, without jitter.
    #[doc(hidden)]
    pub fn next(&self, failures: &mut u32) -> Duration {
        *failures = failures.saturating_add(1);
        self.without_jitter(*failures)
    }

    /// The backoff to use after `error`.
    pub(crate) fn for_error(self, error: &Error) -> Self {
        if error.is_concurrent_transactions() { CONCURRENT_TRANSACTIONS_BACKOFF } else { self }
    }
}

/// Throttles an operation: one run at a time, with a delay between runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Throttle {
    is_running: bool,
    not_before: Option<Instant>,
    /// The number of consecutive runs that each started soon after they were allowed to.
    rounds: u32,
}

/// The number of runs before the backoff starts to grow. Leader elections end quickly.
const EAGER_ROUNDS: u32 = 10;

/// The maximum remaining delay after [`Throttle::expedite`].
const EAGER_WAIT: Duration = Duration::from_millis(100);

/// A run that starts this long after it was allowed to begins a new series.
const SERIES_GAP_MAX: Duration = Duration::from_secs(1);

impl Throttle {
    /// Starts a run if one is allowed now. Returns whether it did.
    pub(crate) fn try_start(&mut self, now: Instant) -> bool {
        let may_start = !self.is_running && self.not_before.is_none_or(|at| at <= now);
        if may_start {
            let is_same_series = self
                .not_before
                .is_some_and(|at| now.saturating_duration_since(at) < SERIES_GAP_MAX);
            self.rounds = if is_same_series { self.rounds.saturating_add(1) } else { 1 };
            self.is_running = true;
        }
        may_start
    }

    /// The failure count to pass to [`Backoff::after`] for the current series.
    pub(crate) fn failures(&self) -> u32 {
        self.rounds.saturating_sub(EAGER_ROUNDS).max(1)
    }

    /// Resets the backoff, because the operation achieved its goal.
    pub(crate) fn succeeded(&mut self) {
        self.rounds = 0;
    }

    /// Resets the backoff and shortens the current delay, because there is new work.
    pub(crate) fn expedite(&mut self, now: Instant) {
        self.rounds = 0;
        self.not_before = self.not_before.map(|at| at.min(now + EAGER_WAIT));
    }

    /// Ends the run. The next one may start at `not_before`.
    pub(crate) fn finish(&mut self, not_before: Instant) {
        (self.is_running, self.not_before) = (false, Some(not_before));
    }

    /// When the next run is allowed, if that is in the future.
    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        self.not_before.filter(|at| *at > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::SystemEntropy;

    #[tokio::test]
    async fn throttle_backs_off_after_the_eager_rounds() {
        let (mut throttle, mut now) = (Throttle::default(), Instant::now());
        let mut failures = Vec::new();
        for _ in 0..13 {
            assert!(throttle.try_start(now) && !throttle.try_start(now));
            failures.push(throttle.failures());
            now += Duration::from_millis(100);
            throttle.finish(now);
        }
        assert_eq!(failures, [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 3]);
        assert!(throttle.try_start(now + SERIES_GAP_MAX));
        assert_eq!(throttle.failures(), 1);
    }

    #[test]
    fn backoff_doubles_up_to_the_limit_with_jitter() {
        let backoff = Backoff::default();
        for (failures, expected) in [(0, 100), (1, 100), (2, 200), (3, 400), (5, 1000), (99, 1000)]
        {
            for _ in 0..20 {
                let wait = backoff.after(failures, &SystemEntropy).as_millis();
                assert!((expected * 8 / 10..=expected * 12 / 10).contains(&wait), "{wait}");
            }
        }
    }
}
