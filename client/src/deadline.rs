//! Deadline arithmetic that cannot overflow, whatever timeout an application passes.

use std::time::Duration;

use tokio::time::Instant;

/// Longer than any real wait, yet small enough to add to any `Instant`.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365 * 30);

/// `start + time`, with `time` capped at 30 years.
pub(crate) fn after(start: Instant, time: Duration) -> Instant {
    start + time.min(TIMEOUT_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn maximum_duration_does_not_overflow() {
        let now = Instant::now();
        assert!(after(now, Duration::MAX) > after(now, Duration::from_hours(24 * 365)));
        assert_eq!(after(now, Duration::from_secs(1)) - now, Duration::from_secs(1));
    }
}
