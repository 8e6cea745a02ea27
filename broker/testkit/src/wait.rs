//! Waits for a condition by polling, with a time limit.

use std::{
    fmt::Display,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail};

/// The interval between polls is this fraction of the time waited so far. A measured wait is then
/// precise to 2%, and a long one costs little.
const INTERVAL_DIVISOR: u32 = 50;
const INTERVAL_MIN: Duration = Duration::from_micros(500);
const INTERVAL_MAX: Duration = Duration::from_millis(200);

/// Polls until there is a value. Returns `None` after `limit`. An error ends the wait.
pub fn poll<T>(limit: Duration, mut poll: impl FnMut() -> Result<Option<T>>) -> Result<Option<T>> {
    let started_at = Instant::now();
    loop {
        // The last poll begins after the deadline, so a paused caller does not time out unfairly.
        let waited = started_at.elapsed();
        let value = poll()?;
        if value.is_some() || waited >= limit {
            return Ok(value);
        }
        std::thread::sleep((waited / INTERVAL_DIVISOR).clamp(INTERVAL_MIN, INTERVAL_MAX));
    }
}

/// Polls until a condition holds. An error ends the wait.
pub fn until(
    condition: impl Display,
    limit: Duration,
    mut holds: impl FnMut() -> Result<bool>,
) -> Result<()> {
    if poll(limit, || Ok(holds()?.then_some(())))?.is_none() {
        bail!(timed_out(condition, limit));
    }
    Ok(())
}

/// Repeats an attempt until it succeeds. After `limit`, the error has its last failure.
pub fn retry<T>(
    condition: impl Display,
    limit: Duration,
    mut attempt: impl FnMut() -> Result<T>,
) -> Result<T> {
    retry_while(condition, limit, || Ok(attempt()))
}

/// Like [`retry`], but an outer error ends the wait.
pub fn retry_while<T>(
    condition: impl Display,
    limit: Duration,
    mut attempt: impl FnMut() -> Result<Result<T>>,
) -> Result<T> {
    let mut last = None;
    poll(limit, || Ok(last.insert(attempt()?).is_ok().then_some(())))?;
    last.expect("there is at least one attempt").with_context(|| timed_out(condition, limit))
}

fn timed_out(condition: impl Display, limit: Duration) -> String {
    format!("timed out after {limit:?} waiting until {condition}")
}

#[cfg(test)]
mod tests {
    use anyhow::{anyhow, ensure};

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    #[test]
    fn timeout_names_the_condition_and_the_last_failure() {
        let error = retry::<()>("it rains", Duration::ZERO, || Err(anyhow!("sunny"))).unwrap_err();
        assert_eq!(format!("{error:#}"), "timed out after 0ns waiting until it rains: sunny");
    }

    #[test]
    fn error_ends_a_wait_but_not_a_retry() {
        assert_eq!(until("never", LONG, || Err(anyhow!("gone"))).unwrap_err().to_string(), "gone");
        let mut attempts = 0;
        let third = retry("the third attempt", LONG, || {
            attempts += 1;
            ensure!(attempts == 3);
            Ok(attempts)
        });
        assert_eq!(third.unwrap(), 3);
    }
}
