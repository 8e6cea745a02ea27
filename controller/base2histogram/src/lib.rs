//! The histogram that openraft uses for its batch sizes.
//!
//! This crate replaces the published `base2histogram` through `[patch.crates-io]` in the root
//! `Cargo.toml`. On first use the original computes lookup tables for every supported precision,
//! which permanently costs each node 26 MB and takes a third of its startup time. Here each bucket
//! is a power of two, so no tables are needed.
//!
//! Only the API that openraft uses without its `runtime-stats` feature is implemented.

use std::{fmt, marker::PhantomData};

/// One bucket for 0, and one for each range between consecutive powers of two.
const BUCKETS: usize = u64::BITS as usize + 1;

/// Counts of recorded values, in power-of-two buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: [u64; BUCKETS],
    _slots: PhantomData<T>,
}

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    #[must_use]
    pub fn new() -> Self {
        Self { counts: [0; BUCKETS], _slots: PhantomData }
    }

    /// Records a value once.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records a value `times` times.
    pub fn record_n(&mut self, value: u64, times: u64) {
        self.counts[bucket(value)] += times;
    }

    /// Returns the sample count and the p50, p90, p99 and p99.9 percentiles.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats {
            samples: self.counts.iter().sum(),
            p50: self.percentile(500),
            p90: self.percentile(900),
            p99: self.percentile(990),
            p99_9: self.percentile(999),
        }
    }

    /// The lower bound of the bucket that holds the value at `permille`, or 0 if the histogram is
    /// empty.
    fn percentile(&self, permille: u64) -> u64 {
        let samples: u64 = self.counts.iter().sum();
        let rank = samples.saturating_mul(permille).div_ceil(1000).max(1);
        let mut seen = 0;
        for (bucket, count) in self.counts.iter().enumerate() {
            seen += count;
            if seen >= rank {
                return lower_bound(bucket);
            }
        }
        0
    }
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

fn bucket(value: u64) -> usize {
    (u64::BITS - value.leading_zeros()) as usize
}

fn lower_bound(bucket: usize) -> u64 {
    bucket.checked_sub(1).map_or(0, |exponent| 1 << exponent)
}

/// Summary of a histogram. Each percentile is rounded down to a power of two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PercentileStats {
    /// The number of recorded values.
    pub samples: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, p50, p90, p99, p99_9 } = self;
        write!(f, "[samples={samples}, p50={p50}, p90={p90}, p99={p99}, p99.9={p99_9}]")
    }
}

/// A set of named histograms for one chart.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart {
    histograms: Vec<(&'static str, Histogram)>,
}

impl AsciiChart {
    /// Creates an empty chart.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a named histogram to the chart.
    #[must_use]
    pub fn add(mut self, name: &'static str, histogram: Histogram) -> Self {
        self.histograms.push((name, histogram));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_round_down_to_a_power_of_two() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile_stats().p50, 0);
        for value in [0, 1, 3, 9, u64::MAX] {
            histogram.record(value);
        }
        let stats = histogram.percentile_stats();
        assert_eq!((stats.samples, stats.p50, stats.p90), (5, 2, 1 << 63));
    }

    #[test]
    fn histogram_fits_in_520_bytes() {
        assert!(size_of::<Histogram>() <= 520);
    }
}
