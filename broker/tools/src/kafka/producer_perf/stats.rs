//! The progress lines and summaries of `kafka-producer-perf-test`.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    kafka::text::{mebibytes, per_second},
    perf::{latencies::Latencies, report::float},
};

/// The acknowledged records since a point in time.
#[derive(Debug)]
pub(super) struct Stats {
    start: Instant,
    records: u64,
    bytes: u64,
    latencies: Latencies,
}

impl Stats {
    pub(super) fn new(start: Instant) -> Self {
        Self { start, records: 0, bytes: 0, latencies: Latencies::new() }
    }

    pub(super) fn add(&mut self, value_bytes: usize, latency: Duration) {
        self.records += 1;
        self.bytes += value_bytes as u64;
        self.latencies.record(latency);
    }

    /// `None` if no record was acknowledged.
    pub(super) fn progress(&self, now: Instant) -> Option<String> {
        let [rate, megabytes, mean, max] = self.figures(now);
        (self.records > 0).then(|| {
            format!(
                "{} records sent, {rate:.1} records/sec ({megabytes:.2} MB/sec), {mean:.1} ms avg \
                 latency, {max:.1} ms max latency.",
                self.records
            )
        })
    }

    /// `subject` follows the count.
    pub(super) fn summary(&self, subject: &str, now: Instant) -> String {
        let [rate, megabytes, mean, max] = self.figures(now);
        let [p50, p95, p99, p999] =
            [50.0, 95.0, 99.0, 99.9].map(|percentile| self.latencies.at(percentile) / 1000);
        format!(
            "{} {subject} sent, {rate:.6} records/sec ({megabytes:.2} MB/sec), {mean:.2} ms avg \
             latency, {max:.2} ms max latency, {p50} ms 50th, {p95} ms 95th, {p99} ms 99th, \
             {p999} ms 99.9th.",
            self.records
        )
    }

    /// Records and MiB per second, and the mean and maximum latency in milliseconds.
    fn figures(&self, now: Instant) -> [f64; 4] {
        let elapsed = now.saturating_duration_since(self.start);
        [
            per_second(float(self.records), elapsed),
            per_second(mebibytes(self.bytes), elapsed),
            self.latencies.mean() / 1000.0,
            float(self.latencies.at(100.0)) / 1000.0,
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_kafkas_units() {
        let start = Instant::now();
        let (mut stats, end) = (Stats::new(start), start + Duration::from_secs(2));
        assert_eq!(stats.progress(end), None);

        stats.add(1 << 20, Duration::from_millis(1));
        stats.add(1 << 20, Duration::from_millis(2));
        assert_eq!(
            stats.progress(end).unwrap(),
            "2 records sent, 1.0 records/sec (1.00 MB/sec), 1.5 ms avg latency, 2.0 ms max latency."
        );
        assert!(
            stats
                .summary("records", end)
                .ends_with("1 ms 50th, 2 ms 95th, 2 ms 99th, 2 ms 99.9th.")
        );
    }
}
