//! When a shard applies committed records to its view.
//!
//! A write to the view costs far more than the few records that are committed at a time: a read of the
//! log, a job on the blocking pool, and a write to the store. Records that no request waits for are
//! therefore collected, so that one write holds those of many groups or transactions.

use std::time::Duration;

use protocol::{Offset, limit, variation::Limit};

/// How long a committed record may stay out of the view.
const DELAY_MAX: Duration = Duration::from_millis(250);

/// How many committed records may stay out of the view. With [`DELAY_MAX`], it bounds the part of the
/// log that a new coordinator applies, and the offsets that the active one keeps in memory.
const RECORDS_MAX: Limit<i64> = limit!(4096, 1..=16);

/// The next write to a view. Times are on the scale of [`coordinator::Now::elapsed`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ApplySchedule {
    /// The view holds all committed records.
    #[default]
    UpToDate,
    /// Records are being collected until this time.
    Deferred(Duration),
    /// The view must reach this offset now, which may take several writes.
    Due(Offset),
}

impl ApplySchedule {
    /// The schedule of a view that ends at `applied`. `is_awaited` is whether a request or a new
    /// coordinator waits for it.
    pub(super) fn next(
        self,
        applied: Offset,
        high_watermark: Offset,
        is_awaited: bool,
        now: Duration,
    ) -> Self {
        match self {
            _ if applied >= high_watermark => Self::UpToDate,
            Self::Due(end) if applied < end => self,
            _ if is_awaited || high_watermark.0 - applied.0 >= RECORDS_MAX.get() => {
                Self::Due(high_watermark)
            }
            Self::Deferred(until) if until <= now => Self::Due(high_watermark),
            Self::Deferred(_) => self,
            Self::UpToDate | Self::Due(_) => Self::Deferred(now + DELAY_MAX),
        }
    }

    pub(super) fn is_due(self) -> bool {
        matches!(self, Self::Due(_))
    }

    /// The time at which [`Self::next`] must be called, if nothing else changes.
    pub(super) fn deadline(self) -> Duration {
        match self {
            Self::UpToDate => Duration::MAX,
            Self::Deferred(until) => until,
            Self::Due(_) => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ApplySchedule::*, *};

    const NOW: Duration = Duration::from_secs(1);

    /// The writes to a view while `count` records are committed, one in each `interval`.
    fn writes(count: u32, interval: Duration) -> usize {
        let (mut schedule, mut applied, mut writes) = (UpToDate, Offset(0), 0);
        for committed in 1..=count {
            schedule =
                schedule.next(applied, Offset(committed.into()), false, interval * committed);
            if let Due(end) = schedule {
                (applied, writes) = (end, writes + 1);
            }
        }
        writes
    }

    #[test]
    fn one_write_holds_the_records_of_a_whole_delay() {
        assert_eq!(writes(1004, Duration::from_millis(1)), 4);
    }

    #[test]
    fn many_records_end_the_delay() {
        assert_eq!(writes(3 * 4096, Duration::ZERO), 3);
    }

    #[test]
    fn waiting_request_ends_the_delay() {
        let deferred = UpToDate.next(Offset(0), Offset(1), false, NOW);
        assert_eq!(deferred.deadline(), NOW + DELAY_MAX);
        assert_eq!(deferred.next(Offset(0), Offset(2), true, NOW), Due(Offset(2)));
    }

    #[test]
    fn due_records_are_applied_without_a_pause_between_chunks() {
        let due = Due(Offset(10));
        assert_eq!(due.next(Offset(4), Offset(12), false, NOW), due);
        assert_eq!(due.next(Offset(10), Offset(12), false, NOW), Deferred(NOW + DELAY_MAX));
        assert_eq!(due.next(Offset(4), Offset(4), true, NOW), UpToDate, "after a truncation");
    }
}
