//! The limit on the combined rate of a broker's moves between log directories.

use std::time::Duration;

use base::runtime::TokenBucket;
use protocol::{limit, variation::Limit};
use tokio::time::Instant;

/// The broker key that sets the rate, in bytes per second.
pub(super) const RATE_KEY: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

const STEP_BYTES_MIN: u64 = 1 << 10;
const STEP_BYTES_MAX: Limit<u64> = limit!(4 << 20, 1024..=8192);

/// The number of steps per second at a rate between those limits.
const STEPS_PER_SECOND: u64 = 10;

/// The longest wait before the rate is read again, which may have been raised.
const WAIT_MAX: Duration = Duration::from_millis(200);

/// The bytes that one step copies. They also bound the work of the switch, during which appends wait.
pub(super) fn step_bytes(rate: u64) -> u64 {
    (rate / STEPS_PER_SECOND).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX.get())
}

/// How long to wait before calling this again. `None` if the next step may run now. Idle time earns no credit.
pub(super) fn delay(copied: &mut TokenBucket, rate: u64, now: Instant) -> Option<Duration> {
    let delay = copied.refill(rate as f64, now).delay(Duration::ZERO).min(WAIT_MAX);
    // A timer cannot wait for less. The excess counts towards the next step.
    (delay >= Duration::from_millis(1)).then_some(delay)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_average_the_rate() {
        let (start, rate) = (Instant::now(), 100_000);
        let (mut throttle, mut now) = (TokenBucket::default(), start);
        for _ in 0..=100 {
            while let Some(delay) = delay(&mut throttle, rate, now) {
                now += delay;
            }
            throttle.spend(step_bytes(rate) as f64);
        }
        assert!((9_990..=10_000).contains(&(now - start).as_millis()), "{:?}", now - start);
    }

    #[test]
    fn changed_rate_applies_to_the_current_wait() {
        let now = Instant::now();
        let mut throttle = TokenBucket::default();
        assert_eq!(delay(&mut throttle, 0, now), Some(WAIT_MAX), "0 pauses all moves");
        throttle.spend(f64::from(1 << 20));
        assert_eq!(delay(&mut throttle, 1, now), Some(WAIT_MAX));
        assert_eq!(delay(&mut throttle, u64::MAX, now), None);
    }
}
