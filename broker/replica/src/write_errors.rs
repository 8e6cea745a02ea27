//! Distinguishes a lasting failure to write a log from a transient one. A leader with a lasting
//! failure hands over its leadership.

use std::time::Duration;

/// A run of errors that spans this long is a lasting failure. A pause of [`PAUSE_MAX`] between two
/// errors starts a new run.
const LASTING_AFTER: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The time until a test write may end the failure. It doubles with each relapse, so that replicas
/// which all fail do not pass the leadership around.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(5);
const RETRY_AFTER_MAX: Duration = Duration::from_mins(10);

/// The recent write errors of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct WriteErrors {
    run: Option<ErrorRun>,
    is_lasting: bool,
    retry_after: Duration,
}

/// The times of the first and the last error of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ErrorRun {
    first: Duration,
    last: Duration,
}

impl WriteErrors {
    /// Records a failed write. Returns whether this error makes the failure a lasting one.
    pub fn failed(&mut self, now: Duration) -> bool {
        let first = match self.run {
            Some(run) if now.saturating_sub(run.last) < PAUSE_MAX => run.first,
            _ => now,
        };
        self.run = Some(ErrorRun { first, last: now });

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

    /// Records a successful test write. The pause is kept, so that a relapse doubles it.
    pub fn recovered(&mut self) {
        self.run = None;
        self.is_lasting = false;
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
