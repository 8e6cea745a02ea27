//! A wall-clock time that is tied to the monotonic clock, which never steps.

use protocol::Timestamp;
use tokio::time::Instant;

/// The largest difference at which two clocks agree. It is far above the skew of clocks that NTP
/// synchronises.
pub(super) const DIFFERENCE_MS_MAX: i64 = 10_000;

/// The time that a wall clock showed at an instant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) time: Timestamp,
    pub(super) at: Instant,
}

impl Reading {
    /// The time in a message; `None` if the sender has left it out.
    pub(super) fn received(time: Timestamp, at: Instant) -> Option<Self> {
        (time >= Timestamp(0)).then_some(Self { time, at })
    }

    /// What that clock shows at `now`, if it has not stepped since.
    pub(super) fn time_at(self, now: Instant) -> Timestamp {
        let elapsed = now.saturating_duration_since(self.at);
        let elapsed_ms = i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX);
        Timestamp(self.time.0.saturating_add(elapsed_ms))
    }

    /// How far this reading is ahead of the clock of an earlier one.
    pub(super) fn ms_ahead_of(self, earlier: Self) -> i64 {
        self.time.0.saturating_sub(earlier.time_at(self.at).0)
    }

    pub(super) fn agrees_with(self, earlier: Self) -> bool {
        self.ms_ahead_of(earlier).saturating_abs() <= DIFFERENCE_MS_MAX
    }
}

/// Readings for tests, in seconds.
#[cfg(test)]
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeline {
    start: Instant,
}

#[cfg(test)]
impl Timeline {
    pub(super) const DAY: i64 = 86_400;

    /// The true time at the start.
    const START_SECONDS: i64 = 1_000 * Self::DAY;

    pub(super) fn new() -> Self {
        Self { start: Instant::now() }
    }

    /// The reading of a clock that is `skew` seconds ahead, `elapsed` seconds after the start.
    pub(super) fn read(self, elapsed: i64, skew: i64) -> Reading {
        let time = Timestamp((Self::START_SECONDS + elapsed + skew) * 1_000);
        Reading { time, at: self.start + std::time::Duration::from_secs(elapsed.unsigned_abs()) }
    }

    /// How far `time` is ahead of the true time, `elapsed` seconds after the start.
    pub(super) fn skew_of(time: Timestamp, elapsed: i64) -> i64 {
        time.0 / 1_000 - Self::START_SECONDS - elapsed
    }
}
