//! Rate limiting for warnings about operations that fail and are retried.

use std::time::Duration;

use tokio::time::Instant;

/// Failures that end within this time, such as during a leader election, are not logged.
const WARNING_DELAY: Duration = Duration::from_secs(1);

/// The interval between warnings about a persistent failure.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);

/// A failure after a pause this long starts a new series.
const SERIES_GAP_MAX: Duration = Duration::from_secs(60);

/// Decides when a repeated failure should be logged.
#[derive(Debug, Default)]
pub struct Warnings {
    next: Option<Instant>,
    last: Option<Instant>,
}

impl Warnings {
    /// Records a failure. Returns whether to log it now.
    pub fn are_due(&mut self) -> bool {
        let now = Instant::now();
        if self.last.replace(now).is_none_or(|last| now - last > SERIES_GAP_MAX) {
            self.next = None;
        }
        let due = now >= *self.next.get_or_insert(now + WARNING_DELAY);
        if due {
            self.next = Some(now + WARNING_INTERVAL);
        }
        due
    }

    /// Records a success, which ends the series.
    pub fn end(&mut self) {
        self.next = None;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn repeated_failures_are_logged_at_intervals() {
        let mut warnings = Warnings::default();
        assert!(!warnings.are_due());
        sleep(WARNING_DELAY).await;
        assert!(warnings.are_due());
        assert!(!warnings.are_due());
        sleep(WARNING_INTERVAL).await;
        assert!(warnings.are_due());
        warnings.end();
        assert!(!warnings.are_due());
        sleep(2 * SERIES_GAP_MAX).await;
        assert!(!warnings.are_due(), "a new series starts with the delay");
    }
}
