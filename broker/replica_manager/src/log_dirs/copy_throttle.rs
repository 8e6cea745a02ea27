//! The limit on the combined rate of a broker's moves between log directories.

use std::time::Duration;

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

/// Counts the copied bytes that the rate has not yet allowed. Idle time earns no credit.
#[derive(Debug)]
pub(super) struct CopyThrottle {
    excess_bytes: f64,
    updated_at: Instant,
}

impl CopyThrottle {
    pub(super) fn new(now: Instant) -> Self {
        Self { excess_bytes: 0.0, updated_at: now }
    }

    pub(super) fn record(&mut self, bytes: u64) {
        self.excess_bytes += bytes as f64;
    }

    /// How long to wait before calling this again. `None` if the next step may run now.
    pub(super) fn delay(&mut self, rate: u64, now: Instant) -> Option<Duration> {
        let elapsed = now.saturating_duration_since(std::mem::replace(&mut self.updated_at, now));
        self.excess_bytes = (self.excess_bytes - elapsed.as_secs_f64() * rate as f64).max(0.0);
        let delay = Duration::try_from_secs_f64(self.excess_bytes / rate as f64);
        // A timer cannot wait for less. The excess counts towards the next step.
        Some(delay.map_or(WAIT_MAX, |delay| delay.min(WAIT_MAX)))
            .filter(|delay| *delay >= Duration::from_millis(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_average_the_rate() {
        let (start, rate) = (Instant::now(), 100_000);
        let (mut throttle, mut now) = (CopyThrottle::new(start), start);
        for _ in 0..=100 {
            while let Some(delay) = throttle.delay(rate, now) {
                now += delay;
            }
            throttle.record(step_bytes(rate));
        }
        assert!((9_990..=10_000).contains(&(now - start).as_millis()), "{:?}", now - start);
    }

    #[test]
    fn changed_rate_applies_to_the_current_wait() {
        let now = Instant::now();
        let mut throttle = CopyThrottle::new(now);
        assert_eq!(throttle.delay(0, now), Some(WAIT_MAX), "0 pauses all moves");
        throttle.record(1 << 20);
        assert_eq!(throttle.delay(1, now), Some(WAIT_MAX));
        assert_eq!(throttle.delay(u64::MAX, now), None);
    }
}
