//! Tells a lasting failure to write a log from a passing one. A leader with a lasting failure hands over.

use std::time::Duration;

/// Errors over this long are a lasting failure, unless there is a pause of [`PAUSE_MAX`] between two.
const LASTING_AFTER: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The time until a test write may end the failure. It doubles with each relapse, so that replicas which all
/// fail do not pass the leadership around.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(5);
const RETRY_AFTER_MAX: Duration = Duration::from_mins(10);

/// The recent write errors of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct WriteErrors {
    /// The times of the first and the last error.
    run: Option<(Duration, Duration)>,
    is_lasting: bool,
    retry_after: Duration,
}

impl WriteErrors {
    /// Returns whether this error makes the failure a lasting one.
    pub fn failed(&mut self, now: Duration) -> bool {
        let run = self.run.filter(|(_, last)| now.saturating_sub(*last) < PAUSE_MAX);
        let first = run.map_or(now, |(first, _)| first);
        self.run = Some((first, now));
        let is_new = !self.is_lasting && now.saturating_sub(first) >= LASTING_AFTER;
        if is_new {
            self.is_lasting = true;
            self.retry_after = (2 * self.retry_after).clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX);
        }
        is_new
    }

    /// The pause before each test write; `None` without a lasting failure.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.is_lasting.then_some(self.retry_after)
    }

    /// A test write has succeeded.
    pub fn recovered(&mut self) {
        (self.run, self.is_lasting) = (None, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn isolated_errors_pass_and_each_relapse_lasts_longer() {
        let mut errors = WriteErrors::default();
        let fail = |errors: &mut WriteErrors, at| errors.failed(Duration::from_secs(at));
        assert_eq!(
            [0, 1, 40, 41, 42, 43].map(|at| fail(&mut errors, at)),
            [false, false, false, false, true, false]
        );
        assert_eq!(errors.retry_after(), Some(RETRY_AFTER_MIN));
        errors.recovered();
        assert_eq!(errors.retry_after(), None);
        assert_eq!([50, 52].map(|at| fail(&mut errors, at)), [false, true]);
        assert_eq!(errors.retry_after(), Some(2 * RETRY_AFTER_MIN));
    }
}
