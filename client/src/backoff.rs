//! Retry backoff, and throttling of repeated background operations.

use std::time::Duration;

use tokio::time::Instant;

use crate::door::Entropy;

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
        let doubled = self.first.saturating_mul(1 << failures.saturating_sub(1).min(20));
        let permille = 800 + u32::try_from(entropy.number() % 401).expect("below 401");
        doubled.min(self.max).saturating_mul(permille) / 1000
    }
}

/// Throttles an operation: one run at a time, with a delay between runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    is_under_way: bool,
    not_before: Option<Instant>,
    /// The number of consecutive runs that each started soon after they were allowed to.
    rounds: u32,
}

/// The number of runs before the backoff starts to grow. Leader elections end quickly.
const EAGER_ROUNDS: u32 = 10;

/// The maximum remaining delay after [`Throttle::expedite`].
const EAGER_WAIT: Duration = Duration::from_millis(100);

/// A run that starts this long after it was allowed to begins a new series.
const ROW_PAUSE_MAX: Duration = Duration::from_secs(1);

impl Pace {
    /// Starts a run if one is allowed now. Returns whether it did.
    pub(crate) fn may_begin(&mut self, now: Instant) -> bool {
        let may_begin = !self.is_under_way && self.not_before.is_none_or(|at| at <= now);
        if may_begin {
            let goes_on =
                self.not_before.is_some_and(|at| now.saturating_duration_since(at) < ROW_PAUSE_MAX);
            self.rounds = if goes_on { self.rounds.saturating_add(1) } else { 1 };
            self.is_under_way = true;
        }
        may_begin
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
    pub(crate) fn begin_anew(&mut self, now: Instant) {
        self.rounds = 0;
        self.not_before = self.not_before.map(|at| at.min(now + EAGER_WAIT));
    }

    /// Ends the run. The next one may start at `not_before`.
    pub(crate) fn end(&mut self, not_before: Instant) {
        (self.is_under_way, self.not_before) = (false, Some(not_before));
    }

    /// When the next run is allowed, if that is in the future.
    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        self.not_before.filter(|at| *at > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::door::SystemEntropy;

    #[tokio::test]
    async fn throttle_backs_off_after_the_eager_rounds() {
        let (mut pace, mut now) = (Pace::default(), Instant::now());
        let mut failures = Vec::new();
        for _ in 0..13 {
            assert!(pace.may_begin(now) && !pace.may_begin(now));
            failures.push(pace.failures());
            now += Duration::from_millis(100);
            pace.end(now);
        }
        assert_eq!(failures, [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 3]);
        assert!(pace.may_begin(now + ROW_PAUSE_MAX));
        assert_eq!(pace.failures(), 1);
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
