//! The due times of an open loop's requests. A late request keeps its due time, and its latency
//! counts from then, which avoids coordinated omission.

use std::time::Duration;

/// A constant request rate for a duration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Phase {
    pub(crate) per_second: u64,
    pub(crate) duration: Duration,
}

impl Phase {
    pub(crate) fn requests(self) -> u64 {
        u64::try_from(u128::from(self.per_second) * self.duration.as_nanos() / 1_000_000_000)
            .expect("request count fits in u64")
    }
}

/// A sequence of phases.
#[derive(Debug, Clone)]
pub(crate) struct Schedule(Vec<Phase>);

impl Schedule {
    pub(crate) fn steady(per_second: u64, duration: Duration) -> Self {
        Self::new(&[Phase { per_second, duration }])
    }

    pub(crate) fn new(phases: &[Phase]) -> Self {
        Self(phases.to_vec())
    }

    pub(crate) fn requests(&self) -> u64 {
        self.0.iter().map(|phase| phase.requests()).sum()
    }

    /// Returns a request's due time relative to the start, and the index of its phase.
    pub(crate) fn due(&self, request: u64) -> Option<(Duration, usize)> {
        let mut first = 0;
        let mut starts_at = Duration::ZERO;
        for (number, phase) in self.0.iter().enumerate() {
            let within = request - first;
            if within < phase.requests() {
                let nanos = u128::from(within) * 1_000_000_000 / u128::from(phase.per_second);
                let after = Duration::from_nanos(u64::try_from(nanos).expect("below 500 years"));
                return Some((starts_at + after, number));
            }
            first += phase.requests();
            starts_at += phase.duration;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::{Phase, Schedule};
    use std::time::Duration;

    #[test]
    fn steady_schedule_is_evenly_spaced() {
        let schedule = Schedule::steady(1000, Duration::from_secs(2));
        assert_eq!(schedule.requests(), 2000);
        assert_eq!(schedule.due(0), Some((Duration::ZERO, 0)));
        assert_eq!(schedule.due(1), Some((Duration::from_millis(1), 0)));
        assert_eq!(schedule.due(1999), Some((Duration::from_millis(1999), 0)));
        assert_eq!(schedule.due(2000), None);
    }

    #[test]
    fn each_phase_starts_when_the_previous_ends() {
        let base = Phase { per_second: 10, duration: Duration::from_secs(1) };
        let burst = Phase { per_second: 100, duration: Duration::from_millis(500) };
        let schedule = Schedule::new(&[base, burst, base]);
        assert_eq!(schedule.requests(), 10 + 50 + 10);
        assert_eq!(schedule.due(9), Some((Duration::from_millis(900), 0)));
        assert_eq!(schedule.due(10), Some((Duration::from_secs(1), 1)));
        assert_eq!(schedule.due(11), Some((Duration::from_millis(1010), 1)));
        assert_eq!(schedule.due(60), Some((Duration::from_millis(1500), 2)));
    }
}
