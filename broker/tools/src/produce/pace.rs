//! The rate limit of `ottla produce --rate`.
//!
//! After a delay caused by the broker, sending catches up with the schedule. Time spent waiting for
//! input is not caught up.

use std::{str::FromStr, time::Duration};

use tokio::time::{Instant, sleep_until};

/// The value of `--rate`, as the interval between records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rate {
    interval: Duration,
}

impl FromStr for Rate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        const ERROR: &str = "expected a rate, such as 500 or 500/s, 30/m or 6/h";
        let (number, unit) = text.split_once('/').unwrap_or((text, "s"));
        let seconds = match unit {
            "s" => 1,
            "m" => 60,
            "h" => 60 * 60,
            _ => return Err(ERROR),
        };
        let count: u32 = number.parse().map_err(|_| ERROR)?;
        let interval = Duration::from_secs(seconds).checked_div(count).ok_or(ERROR)?;
        Ok(Self { interval })
    }
}

/// Tracks when the next record is due.
#[derive(Debug)]
pub(super) struct Pace {
    interval: Duration,
    due: Instant,
}

impl Pace {
    /// Without a rate, every record is due immediately.
    pub(super) fn new(rate: Option<Rate>, now: Instant) -> Self {
        Self { interval: rate.map_or(Duration::ZERO, |rate| rate.interval), due: now }
    }

    /// Shifts the schedule by the time spent waiting for input.
    pub(super) fn was_idle(&mut self, since: Instant, now: Instant) {
        let late = now.saturating_duration_since(self.due);
        self.due += late.min(now.saturating_duration_since(since));
    }

    /// Waits until the next record is due.
    pub(super) async fn next(&mut self) {
        if self.interval.is_zero() {
            return;
        }
        if self.due > Instant::now() {
            sleep_until(self.due).await;
        }
        self.due += self.interval;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn rates_are_per_second_minute_or_hour() {
        let interval = |text: &str| text.parse::<Rate>().map(|rate| rate.interval);
        assert_eq!(interval("500"), Ok(millis(2)));
        assert_eq!(interval("500/s"), Ok(millis(2)));
        assert_eq!(interval("30/m"), Ok(millis(2000)));
        assert_eq!(interval("6/h"), Ok(millis(600_000)));
        for text in ["", "0", "-1", "5/d", "/s", "1.5", "5000000000"] {
            assert!(interval(text).is_err(), "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn records_are_an_interval_apart() {
        let start = Instant::now();
        let mut pace = Pace::new(Some("100/s".parse().unwrap()), start);
        for _ in 0..=50 {
            pace.next().await;
        }
        assert_eq!(start.elapsed(), millis(500));
    }

    #[tokio::test(start_paused = true)]
    async fn catches_up_after_delay_but_not_after_idle_input() {
        let start = Instant::now();
        let mut pace = Pace::new(Some("10/s".parse().unwrap()), start);
        pace.next().await;
        tokio::time::advance(millis(1000)).await;
        for _ in 0..10 {
            pace.next().await;
        }
        assert_eq!(start.elapsed(), millis(1000), "ten records were due after the delay");

        let idle_since = Instant::now();
        tokio::time::advance(millis(5000)).await;
        pace.was_idle(idle_since, Instant::now());
        pace.next().await;
        pace.next().await;
        let waited = start.elapsed();
        assert!(waited > millis(6000) && waited <= millis(6200), "{waited:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_rate_nothing_waits() {
        let start = Instant::now();
        let mut pace = Pace::new(None, start);
        for _ in 0..1000 {
            pace.next().await;
        }
        assert_eq!(start.elapsed(), Duration::ZERO);
    }
}
