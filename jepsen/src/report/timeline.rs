//! Throughput and latency over time, in a bounded number of intervals.

use std::collections::BTreeMap;

use super::Counts;
use crate::check::{Access, Workload, Workloads};
use crate::history::History;
use crate::op::Kind;

/// The range of the number of intervals.
const INTERVALS_MIN: usize = 20;
const INTERVALS_MAX: usize = 240;

/// The history entries that an interval should have, so that a short history has no empty ones.
const ENTRIES_PER_INTERVAL: usize = 100;

/// All times are in nanoseconds.
#[derive(Debug, Clone)]
pub(super) struct Timeline {
    /// The time that the report shows as 0.
    pub origin: i64,
    /// The time from the origin to the last entry; positive.
    pub span: i64,
    /// The length of an interval.
    pub width: i64,
    pub workloads: BTreeMap<Workload, Vec<Interval>>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Interval {
    /// The operations that completed in the interval.
    pub completed: Counts,
    /// The latencies of the successful writes and reads that began in it.
    pub writes: Option<Latency>,
    pub reads: Option<Latency>,
    /// The longest of the other operations that began in it.
    pub unsuccessful: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Latency {
    pub median: i64,
    pub p99: i64,
}

impl Timeline {
    /// `None` if the history has no times.
    pub(super) fn of(history: &History, workloads: &Workloads) -> Option<Self> {
        let times = || history.ops().iter().map(|op| op.time).filter(|time| *time >= 0);
        let (first, last) = (times().min()?, times().max()?);
        // Times may count from the start of the test, or from an epoch long before it.
        let origin = if first > last - first { first } else { 0 };
        let span = Some(last - origin).filter(|span| *span > 0)?;
        let wanted = history.ops().len() / ENTRIES_PER_INTERVAL;
        let width = round_step(span, wanted.clamp(INTERVALS_MIN, INTERVALS_MAX));
        let interval_at = |time: i64| usize::try_from((time - origin).min(span - 1) / width);
        let count = interval_at(last).ok()? + 1;

        let mut all = BTreeMap::<Workload, Vec<(Interval, [Vec<i64>; 2])>>::new();
        for op in history.outcomes().filter(|op| op.kind != Kind::Invoke) {
            let invoked = history.invocation_of(op).time;
            let Some(workload) = workloads.of_op(op).filter(|_| invoked >= 0 && op.time >= 0)
            else {
                continue;
            };
            let intervals = all.entry(workload).or_insert_with(|| vec![Default::default(); count]);
            intervals[interval_at(op.time).ok()?].0.completed.add(op.kind);
            let (interval, [writes, reads]) = &mut intervals[interval_at(invoked).ok()?];
            let latency = (op.time - invoked).max(0);
            match op.kind {
                Kind::Ok if Access::of(op).writes => writes.push(latency),
                Kind::Ok => reads.push(latency),
                _ => interval.unsuccessful = interval.unsuccessful.max(Some(latency)),
            }
        }
        let summary = |(interval, [writes, reads]): (Interval, [Vec<i64>; 2])| Interval {
            writes: Latency::of(writes),
            reads: Latency::of(reads),
            ..interval
        };
        let workloads = all
            .into_iter()
            .map(|(workload, intervals)| (workload, intervals.into_iter().map(summary).collect()));
        Some(Self { origin, span, width, workloads: workloads.collect() })
    }
}

impl Latency {
    fn of(mut latencies: Vec<i64>) -> Option<Self> {
        latencies.sort_unstable();
        let percentile = |percent: usize| {
            latencies.get((latencies.len() * percent).div_ceil(100).checked_sub(1)?).copied()
        };
        Some(Self { median: percentile(50)?, p99: percentile(99)? })
    }
}

/// The least of 1, 2, 5, 10, 20 and so on that covers `span` in at most `steps`.
pub(super) fn round_step(span: i64, steps: usize) -> i64 {
    let steps = i64::try_from(steps).unwrap_or(i64::MAX);
    let powers = (0..=18).map(|exponent| 10_i64.pow(exponent));
    let mut round = powers.flat_map(|power| [power, 2 * power, 5 * power]);
    round.find(|step| step.saturating_mul(steps) >= span).unwrap_or(span)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_by_nearest_rank() {
        assert_eq!(Latency::of(Vec::new()), None);
        assert_eq!(Latency::of(vec![7]), Some(Latency { median: 7, p99: 7 }));
        assert_eq!(Latency::of((1..=200).rev().collect()), Some(Latency { median: 100, p99: 198 }));
    }

    #[test]
    fn steps_are_round() {
        assert_eq!([1, 10, 11, 21, 51].map(|span| round_step(span, 10)), [1, 1, 2, 5, 10]);
        assert_eq!(round_step(i64::MAX, 10), 10_i64.pow(18));
    }
}
