//! The latency of a log directory's device, from the durations of periodic probes. Sans-IO.
//!
//! The recent latency is that of the *fastest* recent probe: load delays some operations, and a slow
//! device delays all of them.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// The recent latency covers the probes that ended within this time.
const WINDOW: Duration = Duration::from_millis(2500);

/// A probe that has not ended counts with its age, once that is at least this.
const IN_FLIGHT_MIN: Duration = Duration::from_secs(1);

/// The baseline is the fastest of this many first probes, which compete with the broker's startup.
const FIRST_PROBES: u32 = 10;

/// Each later probe moves the baseline towards itself by this fraction, so that it follows the median
/// within minutes.
const BASELINE_STEP: u32 = 50;

#[derive(Debug, Default)]
pub(super) struct DeviceLatency {
    /// The end and the duration of each probe within [`WINDOW`].
    recent: VecDeque<(Instant, Duration)>,
    in_flight_since: Option<Instant>,
    baseline: Option<Duration>,
    probes: u32,
}

impl DeviceLatency {
    pub(super) fn start_probe(&mut self, now: Instant) {
        self.in_flight_since = Some(now);
    }

    /// Ends a probe, which has a duration unless it failed. A directory that the controller has
    /// marked as slow keeps its baseline, or it would seem to recover.
    pub(super) fn end_probe(&mut self, took: Option<Duration>, is_marked_slow: bool, now: Instant) {
        self.in_flight_since = None;
        let Some(took) = took else { return };
        self.recent.retain(|(ended_at, _)| now < *ended_at + WINDOW);
        self.recent.push_back((now, took));
        self.probes = self.probes.saturating_add(1);
        let baseline = self.baseline.unwrap_or(took);
        let step = (baseline / BASELINE_STEP).max(Duration::from_micros(1));
        self.baseline = Some(if self.probes <= FIRST_PROBES {
            baseline.min(took)
        } else if is_marked_slow {
            baseline
        } else {
            took.clamp(baseline.saturating_sub(step), baseline + step)
        });
    }

    /// The recent latency and the baseline. `None` if the device is not being probed.
    pub(super) fn get(&self, now: Instant) -> Option<(Duration, Duration)> {
        let recent = self.recent.iter().filter(|(ended_at, _)| now < *ended_at + WINDOW);
        let fastest = recent.map(|(_, took)| *took).min();
        let in_flight = self.in_flight_since.map(|since| now.saturating_duration_since(since));
        let latency = fastest.or_else(|| in_flight.filter(|age| *age >= IN_FLIGHT_MIN))?;
        Some((latency, self.baseline.unwrap_or(latency)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const SECOND: Duration = Duration::from_secs(1);

    /// Runs one probe a second, and returns the result after the last.
    fn probe(
        latency: &mut DeviceLatency,
        now: &mut Instant,
        count: u32,
        took: Duration,
        is_marked_slow: bool,
    ) -> (Duration, Duration) {
        for _ in 0..count {
            *now += SECOND;
            latency.start_probe(*now - took);
            latency.end_probe(Some(took), is_marked_slow, *now);
        }
        latency.get(*now).unwrap()
    }

    #[test]
    fn latency_rises_only_when_every_recent_probe_is_slow() {
        let (mut latency, mut now) = (DeviceLatency::default(), Instant::now());
        probe(&mut latency, &mut now, 1, 500 * MS, false);
        assert_eq!(probe(&mut latency, &mut now, 20, MS, false), (MS, MS));
        assert_eq!(probe(&mut latency, &mut now, 2, 100 * MS, false).0, MS);
        let (recent, baseline) = probe(&mut latency, &mut now, 1, 100 * MS, false);
        assert!(recent == 100 * MS && baseline < 2 * MS, "{recent:?} {baseline:?}");
        assert_eq!(probe(&mut latency, &mut now, 1, MS, false).0, MS);
    }

    #[test]
    fn probe_that_does_not_end_counts_with_its_age() {
        let (mut latency, mut now) = (DeviceLatency::default(), Instant::now());
        probe(&mut latency, &mut now, 20, MS, false);
        assert_eq!(latency.get(now + 5 * SECOND), None, "the probes have stopped");
        latency.start_probe(now + SECOND);
        assert_eq!(latency.get(now + 2 * SECOND), Some((MS, MS)));
        assert_eq!(latency.get(now + 5 * SECOND), Some((4 * SECOND, MS)));
    }

    #[test]
    fn baseline_follows_a_lasting_change_unless_the_directory_is_marked() {
        let (mut latency, mut now) = (DeviceLatency::default(), Instant::now());
        probe(&mut latency, &mut now, 20, MS, false);
        assert_eq!(probe(&mut latency, &mut now, 300, 100 * MS, true).1, MS);
        assert_eq!(probe(&mut latency, &mut now, 300, 100 * MS, false).1, 100 * MS);
    }
}
