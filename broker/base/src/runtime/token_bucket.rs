//! The token bucket of the node's rate limits. The caller passes the time, and the rate, which may change.
//!
//! One operation may cost more than the bucket holds, so the bucket goes into debt (KIP-599).

use std::time::Duration;

use tokio::time::Instant;

/// A new bucket is full.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenBucket {
    /// The tokens that are missing from a full bucket.
    spent: f64,
    rate: f64,
    refilled: Option<Instant>,
}

impl TokenBucket {
    /// Adds `rate` tokens for each second since the last call.
    pub fn refill(&mut self, rate: f64, now: Instant) -> &mut Self {
        let since = self.refilled.unwrap_or(now);
        self.spend(-rate * now.saturating_duration_since(since).as_secs_f64());
        (self.rate, self.refilled) = (rate, Some(since.max(now)));
        self
    }

    /// Takes tokens. A negative amount returns them.
    pub fn spend(&mut self, tokens: f64) {
        self.spent = (self.spent + tokens).max(0.0);
    }

    /// Forgives the tokens that would take longer than `time` to refill.
    pub fn limit_debt(&mut self, time: Duration) -> &mut Self {
        self.spent = self.spent.min(self.rate * time.as_secs_f64());
        self
    }

    /// Takes one token from a bucket of `size` tokens, if that leaves no debt.
    pub fn try_take(&mut self, size: f64) -> bool {
        let has_token = self.spent + 1.0 <= size;
        self.spend(f64::from(has_token));
        has_token
    }

    /// The time until the debt of a bucket is repaid that holds the tokens of `burst`. It is unlimited at rate 0.
    pub fn delay(&self, burst: Duration) -> Duration {
        let until_full = Duration::try_from_secs_f64(self.spent / self.rate);
        until_full.map_or(Duration::MAX, |it| it.saturating_sub(burst))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const WINDOW: Duration = Duration::from_secs(100);

    fn debt(bucket: &mut TokenBucket, rate: f64, now: Instant) -> Option<Duration> {
        Some(bucket.refill(rate, now).delay(WINDOW)).filter(|delay| !delay.is_zero())
    }

    /// The example of KIP-599.
    #[test]
    fn a_burst_beyond_the_bucket_is_repaid_at_the_rate() {
        let (mut bucket, now) = (TokenBucket::default(), Instant::now());
        bucket.refill(5.0, now).spend(500.0);
        assert_eq!(debt(&mut bucket, 5.0, now), None);
        bucket.refill(5.0, now).spend(60.0);
        assert_eq!(debt(&mut bucket, 5.0, now), Some(SECOND * 12));
        assert_eq!(debt(&mut bucket, 5.0, now + SECOND * 11), Some(SECOND));
        assert_eq!(debt(&mut bucket, 5.0, now + SECOND * 12), None);
    }

    #[test]
    fn idle_time_and_refunds_fill_the_bucket_only_to_its_size() {
        let (mut bucket, start) = (TokenBucket::default(), Instant::now());
        bucket.refill(1.0, start).spend(10.0);
        let now = start + SECOND * 1000;
        bucket.refill(1.0, now).spend(-50.0);
        bucket.refill(1.0, now).spend(101.0);
        assert_eq!(debt(&mut bucket, 1.0, now), Some(SECOND));
        assert_eq!(debt(&mut bucket, 2.0, now), None, "a higher rate has a larger bucket");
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
                if let Some(delay) = debt(&mut bucket, rate, now) {
                    now += delay + Duration::from_millis(1);
                    prop_assert_eq!(debt(&mut bucket, rate, now), None);
                }
                prop_assert!(admitted <= rate * (now - start + WINDOW).as_secs_f64() + 1e-6);
                bucket.refill(rate, now).spend(f64::from(cost));
                admitted += f64::from(cost);
                now += Duration::from_millis(pause);
            }
        }
    }
}
