//! The token bucket of `controller_mutation_rate` (KIP-599).
//!
//! One operation may cost more than the bucket holds, so the bucket goes into debt, and refuses
//! until the debt is repaid. A state machine: the caller passes the time and the rate.

use std::time::Duration;

use tokio::time::Instant;

use super::to_delay;
use crate::config::QuotaWindow;

/// A new bucket is full.
#[derive(Debug, Default)]
pub(super) struct TokenBucket {
    /// The tokens that are missing from a full bucket.
    spent: f64,
    refilled: Option<Instant>,
}

impl TokenBucket {
    /// Takes tokens. A negative amount returns them.
    pub(super) fn spend(&mut self, rate: f64, tokens: f64, now: Instant) {
        self.refill(rate, now);
        self.spent = (self.spent + tokens).max(0.0);
    }

    /// The time until the debt is repaid, if there is one. A full bucket holds one window of `rate`.
    pub(super) fn debt(
        &mut self,
        window: QuotaWindow,
        rate: f64,
        now: Instant,
    ) -> Option<Duration> {
        self.refill(rate, now);
        let debt = self.spent - rate * window.length().as_secs_f64();
        (debt > 0.0).then(|| to_delay(debt / rate))
    }

    fn refill(&mut self, rate: f64, now: Instant) {
        let since = self.refilled.unwrap_or(now);
        let elapsed = now.saturating_duration_since(since);
        self.spent = (self.spent - rate * elapsed.as_secs_f64()).max(0.0);
        self.refilled = Some(since.max(now));
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const WINDOW: QuotaWindow = QuotaWindow { samples: 100, sample_time: SECOND };

    /// The example of KIP-599.
    #[test]
    fn a_burst_beyond_the_bucket_is_repaid_at_the_rate() {
        let (mut bucket, now) = (TokenBucket::default(), Instant::now());
        bucket.spend(5.0, 500.0, now);
        assert_eq!(bucket.debt(WINDOW, 5.0, now), None);
        bucket.spend(5.0, 60.0, now);
        assert_eq!(bucket.debt(WINDOW, 5.0, now), Some(SECOND * 12));
        assert_eq!(bucket.debt(WINDOW, 5.0, now + SECOND * 11), Some(SECOND));
        assert_eq!(bucket.debt(WINDOW, 5.0, now + SECOND * 12), None);
    }

    #[test]
    fn idle_time_and_refunds_fill_the_bucket_only_to_its_size() {
        let (mut bucket, start) = (TokenBucket::default(), Instant::now());
        bucket.spend(1.0, 10.0, start);
        let now = start + SECOND * 1000;
        bucket.spend(1.0, -50.0, now);
        bucket.spend(1.0, 101.0, now);
        assert_eq!(bucket.debt(WINDOW, 1.0, now), Some(SECOND));
        assert_eq!(bucket.debt(WINDOW, 2.0, now), None, "a higher rate has a larger bucket");
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn admitted_costs_exceed_the_rate_by_one_bucket_and_one_operation_at_most(
            rate in 0.5..20.0_f64,
            operations in vec((1..200_u32, 0..5000_u64), 1..100),
        ) {
            let start = Instant::now();
            let (mut bucket, mut now, mut admitted) = (TokenBucket::default(), start, 0.0);
            for (cost, pause) in operations {
                if let Some(delay) = bucket.debt(WINDOW, rate, now) {
                    now += delay + Duration::from_millis(1);
                    prop_assert_eq!(bucket.debt(WINDOW, rate, now), None);
                }
                prop_assert!(admitted <= rate * (now - start + WINDOW.length()).as_secs_f64() + 1e-6);
                bucket.spend(rate, f64::from(cost), now);
                admitted += f64::from(cost);
                now += Duration::from_millis(pause);
            }
        }
    }
}
