//! The produce measurements of a running benchmark.

use std::time::Duration;

use client::Error;
use tokio::time::Instant;

use super::{generator::CompletedRecord, latencies::Latencies, watch::Volume};

/// The counts and latencies of all producers.
#[derive(Debug)]
pub(super) struct ProduceStats {
    pub(super) acknowledged: Volume,
    pub(super) failed: u64,
    pub(super) first_error: Option<Error>,
    pub(super) send_latencies: Latencies,
    pub(super) ack_latencies: Latencies,
    last_at: Option<Instant>,
}

impl ProduceStats {
    pub(super) fn new() -> Self {
        Self {
            acknowledged: Volume::default(),
            failed: 0,
            first_error: None,
            send_latencies: Latencies::new(),
            ack_latencies: Latencies::new(),
            last_at: None,
        }
    }

    pub(super) fn record_all(&mut self, records: &[CompletedRecord]) {
        for record in records {
            self.last_at = self.last_at.max(Some(record.acknowledged));
            match &record.result {
                Ok(()) => {
                    self.acknowledged.records += 1;
                    self.acknowledged.bytes +=
                        u64::try_from(record.value_bytes).unwrap_or(u64::MAX);
                    self.send_latencies.record(record.sent.saturating_duration_since(record.due));
                    let latency = record.acknowledged.saturating_duration_since(record.due);
                    self.ack_latencies.record(latency);
                }
                Err(error) => {
                    self.failed += 1;
                    self.first_error.get_or_insert_with(|| error.clone());
                }
            }
        }
    }

    /// The time from the start until the last record was acknowledged or failed.
    pub(super) fn elapsed(&self, start: Instant) -> Duration {
        self.last_at.map_or(Duration::ZERO, |last| last.saturating_duration_since(start))
    }
}
