//! Paces a producer: on a schedule, or as fast as possible.
//!
//! Tokio's timers have millisecond resolution, which is coarser than a broker's typical latency. So
//! a thread sleeps on the system clock, and sends the producer's task the records that are due.
#![allow(clippy::disallowed_methods)] // The pacing thread sleeps; benchmarks are not simulated.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use controller::blocking;
use tokio::{
    sync::mpsc::{self, Receiver, Sender},
    time::Instant,
};

use super::schedule::Schedule;
use crate::Error;

/// The longest sleep before the thread checks the stop flag.
const SLEEP_MAX: Duration = Duration::from_millis(100);

/// The maximum number of queued ranges before the thread blocks. Its next range then covers all
/// records that became due meanwhile.
const QUEUED_RANGES_MAX: usize = 16;

/// Without a schedule, the clock is checked once per this many records.
const RECORDS_AT_ONCE: u64 = 100;

/// Set to stop a benchmark early.
#[derive(Clone, Debug, Default)]
pub(crate) struct StopFlag(Arc<AtomicBool>);

impl StopFlag {
    pub(crate) fn stop(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// The command's result after the report is printed: `Interrupted` if the flag is set.
    pub(super) fn result(&self) -> Result<(), Error> {
        if self.is_set() { Err(Error::Interrupted) } else { Ok(()) }
    }
}

/// Decides when one producer sends each record.
#[derive(Debug)]
pub(crate) enum Pacer {
    /// At the due times of a schedule.
    Scheduled { start: Instant, schedule: Schedule, due: Receiver<Range<u64>> },
    /// As fast as possible, until the count or the deadline is reached.
    Unthrottled { next: u64, count: u64, until: Option<Instant>, stop_flag: StopFlag },
}

impl Pacer {
    /// Paces the first `count` records of a schedule.
    pub(crate) fn scheduled(
        start: Instant,
        schedule: Schedule,
        count: u64,
        stop_flag: StopFlag,
    ) -> Self {
        let (sender, due) = mpsc::channel(QUEUED_RANGES_MAX);
        blocking::spawn(move || release_due_records(start, schedule, count, &stop_flag, &sender));
        Self::Scheduled { start, schedule, due }
    }

    /// Waits until records are due, and returns their sequence numbers. `None` at the end.
    pub(crate) async fn next(&mut self) -> Option<Range<u64>> {
        match self {
            Self::Scheduled { due, .. } => due.recv().await,
            Self::Unthrottled { next, count, until, stop_flag } => {
                let is_past_deadline = until.is_some_and(|until| Instant::now() >= until);
                if is_past_deadline || stop_flag.is_set() || next >= count {
                    return None;
                }
                let start = *next;
                *next = start.saturating_add(RECORDS_AT_ONCE).min(*count);
                Some(start..*next)
            }
        }
    }

    /// Whether the due times come from a schedule.
    pub(super) fn is_scheduled(&self) -> bool {
        matches!(self, Self::Scheduled { .. })
    }

    /// The due time of the producer's n-th record. Without a schedule, that is now.
    pub(super) fn due(&self, n: u64) -> Instant {
        match self {
            Self::Scheduled { start, schedule, .. } => *start + schedule.due(n),
            Self::Unthrottled { .. } => Instant::now(),
        }
    }
}

fn release_due_records(
    start: Instant,
    schedule: Schedule,
    count: u64,
    stop_flag: &StopFlag,
    sender: &Sender<Range<u64>>,
) {
    let mut next = 0;
    while next < count && !stop_flag.is_set() {
        let elapsed = start.elapsed();
        // `due_before` is exclusive, so add a nanosecond to include a record that is due right now.
        let due = schedule.due_before(elapsed + Duration::from_nanos(1)).min(count);
        if due > next {
            if sender.blocking_send(next..due).is_err() {
                return;
            }
            next = due;
        } else {
            thread::sleep(schedule.due(next).saturating_sub(elapsed).min(SLEEP_MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;

    #[tokio::test]
    async fn scheduled_records_are_released_in_order_and_never_early() {
        let schedule = Schedule::new(NonZeroU64::new(10_000).unwrap(), 0, NonZeroU64::MIN);
        let start = Instant::now();
        let mut pacer = Pacer::scheduled(start, schedule, 500, StopFlag::default());
        let mut next = 0;
        while let Some(range) = pacer.next().await {
            assert_eq!(range.start, next);
            assert!(pacer.due(range.end - 1) <= Instant::now());
            next = range.end;
        }
        assert_eq!(next, 500);
        assert!(start.elapsed() >= schedule.due(499));
    }

    #[tokio::test]
    async fn stop_flag_ends_pacing() {
        let stop_flag = StopFlag::default();
        let schedule = Schedule::new(NonZeroU64::MIN, 0, NonZeroU64::MIN);
        let mut scheduled = Pacer::scheduled(Instant::now(), schedule, u64::MAX, stop_flag.clone());
        let count = u64::MAX;
        let mut unthrottled =
            Pacer::Unthrottled { next: 0, count, until: None, stop_flag: stop_flag.clone() };
        assert_eq!(scheduled.next().await, Some(0..1));
        assert_eq!(unthrottled.next().await, Some(0..RECORDS_AT_ONCE));
        stop_flag.stop();
        assert_eq!(scheduled.next().await, None);
        assert_eq!(unthrottled.next().await, None);
    }

    #[tokio::test]
    async fn unthrottled_pacing_ends_at_count_or_deadline() {
        let stop_flag = StopFlag::default();
        let mut pacer =
            Pacer::Unthrottled { next: 0, count: 150, until: None, stop_flag: stop_flag.clone() };
        assert_eq!(pacer.next().await, Some(0..100));
        assert_eq!(pacer.next().await, Some(100..150));
        assert_eq!(pacer.next().await, None);
        let until = Some(Instant::now());
        assert_eq!(Pacer::Unthrottled { next: 0, count: 9, until, stop_flag }.next().await, None);
    }
}
