//! `/api/history`: this node's throughput and latency over five minutes.

use std::{
    collections::VecDeque,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use base::{
    metrics::{BUCKET_BOUNDS, Metrics, Phase, RequestKind},
    runtime::Shutdown,
};
use client::env::Clock;
use protocol::{ApiKey, sync::Mutex};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_secs(2);

/// Five minutes.
const SAMPLES_MAX: usize = 150;

#[derive(Debug, Default)]
pub(in crate::admin::console) struct History(Mutex<VecDeque<Sample>>);

/// The rates per second, and the latencies, of one interval.
#[derive(Debug, Serialize)]
struct Sample {
    timestamp: i64,
    bytes_in: f64,
    bytes_out: f64,
    records_in: f64,
    produce: Requests,
    fetch: Requests,
}

#[derive(Debug, PartialEq, Serialize)]
struct Requests {
    rate: f64,
    /// `None` if no request completed.
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
}

/// The counters at one instant.
struct Totals {
    at: Instant,
    bytes_in: u64,
    bytes_out: u64,
    records_in: u64,
    produce: Vec<u64>,
    fetch: Vec<u64>,
}

impl History {
    /// Takes samples until shutdown, whether or not a page is open.
    pub(super) async fn run(
        self: Arc<Self>,
        metrics: Arc<Metrics>,
        clock: Arc<dyn Clock>,
        shutdown: Shutdown,
    ) {
        let mut before = Totals::read(&metrics);
        loop {
            tokio::select! {
                biased;
                () = shutdown.requested() => return,
                () = sleep(INTERVAL) => {}
            }
            let now = Totals::read(&metrics);
            let mut samples = self.samples();
            if samples.len() == SAMPLES_MAX {
                samples.pop_front();
            }
            samples.push_back(now.since(&before, clock.now().0));
            before = now;
        }
    }

    pub(in crate::admin::console) fn to_json(&self) -> Value {
        json!({ "interval_ms": INTERVAL.as_millis(), "samples": *self.samples() })
    }

    fn samples(&self) -> MutexGuard<'_, VecDeque<Sample>> {
        self.0.lock()
    }
}

impl Totals {
    fn read(metrics: &Metrics) -> Self {
        Self {
            at: Instant::now(),
            bytes_in: metrics.traffic.bytes_in.get(),
            bytes_out: metrics.traffic.bytes_out.get(),
            records_in: metrics.traffic.messages_in.get(),
            produce: metrics.requests.time(RequestKind::Api(ApiKey::Produce), None).counts,
            // The total would mostly show how long consumers chose to wait for records.
            fetch: metrics
                .requests
                .time(RequestKind::Api(ApiKey::Fetch), Some(Phase::Local))
                .counts,
        }
    }

    fn since(&self, before: &Self, timestamp: i64) -> Sample {
        let seconds = self.at.duration_since(before.at).max(INTERVAL).as_secs_f64();
        let rate = |now: u64, before: u64| rounded(now.saturating_sub(before) as f64 / seconds);
        let requests = |now: &[u64], before: &[u64]| {
            let counts: Vec<_> =
                now.iter().zip(before).map(|(a, b)| a.saturating_sub(*b)).collect();
            Requests {
                rate: rate(counts.iter().sum(), 0),
                p50_ms: quantile_ms(&counts, BUCKET_BOUNDS, 0.5),
                p99_ms: quantile_ms(&counts, BUCKET_BOUNDS, 0.99),
            }
        };
        Sample {
            timestamp,
            bytes_in: rate(self.bytes_in, before.bytes_in),
            bytes_out: rate(self.bytes_out, before.bytes_out),
            records_in: rate(self.records_in, before.records_in),
            produce: requests(&self.produce, &before.produce),
            fetch: requests(&self.fetch, &before.fetch),
        }
    }
}

/// Estimates a quantile as Prometheus does: linearly within its bucket, and as the highest bound if
/// it lies beyond that.
fn quantile_ms(counts: &[u64], bounds: &[Duration], quantile: f64) -> Option<f64> {
    let rank = quantile * counts.iter().sum::<u64>() as f64;
    let (mut below, mut lower) = (0.0, 0.0);
    for (index, count) in counts.iter().enumerate() {
        let count = *count as f64;
        let upper = bounds.get(index).map_or(lower, |bound| bound.as_secs_f64() * 1000.0);
        if count > 0.0 && below + count >= rank {
            return Some(rounded(lower + (upper - lower) * (rank - below) / count));
        }
        (below, lower) = (below + count, upper);
    }
    None
}

/// Three decimals keep the response short.
fn rounded(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_interpolated_within_their_bucket() {
        let bounds = [Duration::from_millis(10), Duration::from_millis(20)];
        assert_eq!(quantile_ms(&[0, 0, 0], &bounds, 0.5), None);
        assert_eq!(quantile_ms(&[4, 0, 0], &bounds, 0.5), Some(5.0));
        assert_eq!(quantile_ms(&[50, 50, 0], &bounds, 0.99), Some(19.8));
        assert_eq!(quantile_ms(&[1, 0, 9], &bounds, 0.5), Some(20.0));
    }
}
