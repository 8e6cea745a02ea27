//! A latency histogram with fixed buckets, which any thread can update without a lock. The broker uses
//! it too.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// The inclusive upper bounds of the buckets. One more bucket holds the larger values.
pub const BUCKET_BOUNDS: &[Duration] = &[
    Duration::from_micros(25),
    Duration::from_micros(100),
    Duration::from_micros(250),
    Duration::from_micros(500),
    Duration::from_millis(1),
    Duration::from_micros(2500),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_millis(2500),
    Duration::from_secs(5),
    Duration::from_secs(10),
    Duration::from_secs(30),
];

const BUCKETS: usize = BUCKET_BOUNDS.len() + 1;

/// Counts durations by bucket.
#[derive(Debug, Default)]
#[repr(C)]
pub struct Histogram {
    /// In microseconds, because the long polls of many connections would overflow nanoseconds
    /// within weeks. It comes first, to share a cache line with the buckets of short durations.
    sum: AtomicU64,
    counts: [AtomicU64; BUCKETS],
}

/// The values of a [`Histogram`] at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistogramSnapshot {
    /// Per bucket, and not cumulative. The last count is of the values above all [`BUCKET_BOUNDS`].
    pub counts: Vec<u64>,
    /// The sum of all values.
    pub sum: Duration,
}

impl Histogram {
    /// Counts one duration.
    pub fn record(&self, duration: Duration) {
        // Most durations are short, so a linear search ends early.
        let bucket = BUCKET_BOUNDS.iter().take_while(|bound| duration > **bound).count();
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        let rounded = u64::from((duration.subsec_nanos() + 500) / 1000);
        let micros = duration.as_secs().saturating_mul(1_000_000).saturating_add(rounded);
        if micros > 0 {
            self.sum.fetch_add(micros, Ordering::Relaxed);
        }
    }

    /// The current values. A concurrent `record` may be in the counts and not yet in the sum.
    #[must_use]
    pub fn snapshot(&self) -> HistogramSnapshot {
        HistogramSnapshot {
            counts: self.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect(),
            sum: Duration::from_micros(self.sum.load(Ordering::Relaxed)),
        }
    }
}

impl Default for HistogramSnapshot {
    fn default() -> Self {
        Self { counts: vec![0; BUCKETS], sum: Duration::ZERO }
    }
}

impl HistogramSnapshot {
    /// The number of recorded durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Adds the values of another histogram.
    pub fn merge(&mut self, other: &Self) {
        self.counts.iter_mut().zip(&other.counts).for_each(|(count, more)| *count += more);
        self.sum += other.sum;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_bucket_and_a_larger_value_to_the_next() {
        assert!(BUCKET_BOUNDS.is_sorted());
        for (bucket, bound) in BUCKET_BOUNDS.iter().enumerate() {
            let histogram = Histogram::default();
            histogram.record(*bound);
            histogram.record(*bound + Duration::from_nanos(1));
            let snapshot = histogram.snapshot();
            assert_eq!(snapshot.counts[bucket..=bucket + 1], [1, 1]);
            assert_eq!((snapshot.count(), snapshot.sum), (2, *bound * 2));
        }
    }

    #[test]
    fn the_sum_rounds_to_the_nearest_microsecond() {
        let histogram = Histogram::default();
        [0, 499, 500, 1499]
            .map(Duration::from_nanos)
            .into_iter()
            .for_each(|it| histogram.record(it));
        assert_eq!(histogram.snapshot().sum, Duration::from_micros(2));
    }
}
