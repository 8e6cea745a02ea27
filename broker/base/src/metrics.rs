//! Metric instruments: counters that are updated as events happen. The `admin` layer collects them,
//! together with gauges that it computes at scrape time.

#[cfg(feature = "cli")]
pub mod history;
mod listeners;
mod quotas;
mod remote_storage;
mod request_trace;
mod requests;
mod slow_requests;
pub mod telemetry;

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicU64, Ordering},
};

use protocol::{PartitionIndex, TopicId, sync::Mutex};

pub use controller::histogram::{BUCKET_BOUNDS, Histogram, HistogramSnapshot};
pub use listeners::ListenerMetrics;
pub(crate) use listeners::{Listeners, OpenConnection};
pub use remote_storage::{RemoteMetrics, StoreOperation};
pub(crate) use request_trace::RequestTrace;
pub use request_trace::{CompletedRequest, RequestSummary, Waiting, Waits};
pub(crate) use requests::RequestTimes;
pub use requests::{Phase, RequestKind, Requests};
pub(crate) use slow_requests::SlowRequestLog;

/// Event counts since the process started.
#[derive(Debug, Default)]
pub struct Metrics {
    /// ISR shrinks of the partitions that this broker leads.
    pub isr_shrinks: Counter,
    /// ISR expansions of the partitions that this broker leads.
    pub isr_expands: Counter,
    pub traffic: Traffic,
    /// The samples for the console's charts.
    #[cfg(feature = "cli")]
    pub history: history::History,
    /// The bytes of batches that responses left in their files, for `sendfile`.
    pub zero_copy_bytes: Counter,
    pub requests: Requests,
    pub slow_request_log: SlowRequestLog,
    pub listeners: Listeners,
    pub quotas: quotas::QuotaMetrics,
    pub remote: RemoteMetrics,
    /// The metrics that clients push.
    pub telemetry: telemetry::Telemetry,
    /// Compactions that have ended without a failure.
    pub compactions: Counter,
    /// The damaged ranges that logs were found to have, and those that were repaired.
    pub damage_found: Counter,
    pub repairs: Counter,
    /// The damaged indexes, snapshots and checkpoints that checks have rebuilt.
    pub rebuilt_files: Counter,
    pub scrubbed_bytes: Counter,
    /// The entries that have left the trash early, by their class.
    pub evicted_deleted_logs: Counter,
    pub evicted_changed_retention: Counter,
    pub evicted_last_copies: Counter,
    /// The result of the last complete check for hanging transactions.
    pub hanging_transactions: AtomicU64,
    /// The time of the newest backup that was reported to this broker, in milliseconds; 0 = none.
    pub last_backup_ms: AtomicU64,
    /// Logs whose compaction has failed. They grow until the next restart.
    pub uncleanable: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
}

/// Traffic counters of one partition, or of the whole broker.
#[derive(Debug, Default)]
pub struct Traffic {
    pub messages_in: Counter,
    pub bytes_in: Counter,
    pub bytes_out: Counter,
    pub replication_bytes_in: Counter,
    pub replication_bytes_out: Counter,
    /// The counts at the last [`Self::take_growth`].
    #[cfg(feature = "cli")]
    sampled: [AtomicU64; 3],
}

impl Traffic {
    /// The bytes in, bytes out and records in since the last call. Only the history's sampler calls it.
    #[cfg(feature = "cli")]
    pub fn take_growth(&self) -> [u64; 3] {
        let counts = [&self.bytes_in, &self.bytes_out, &self.messages_in].map(Counter::get);
        std::array::from_fn(|it| {
            counts[it].saturating_sub(self.sampled[it].swap(counts[it], Ordering::Relaxed))
        })
    }

    /// Counts a batch appended from a producer.
    pub fn record_produced(&self, bytes: usize, records: i32) {
        self.bytes_in.add(count(bytes));
        self.messages_in.add(u64::try_from(records).unwrap_or(0));
    }

    /// Counts batches replicated from the leader.
    pub fn record_replicated(&self, bytes: usize) {
        self.replication_bytes_in.add(count(bytes));
    }

    /// Counts batches sent to a follower or a consumer.
    pub fn record_sent(&self, bytes: usize, to_follower: bool) {
        let out = if to_follower { &self.replication_bytes_out } else { &self.bytes_out };
        out.add(count(bytes));
    }
}

/// A monotonic counter.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn increment(&self) {
        self.add(1);
    }

    pub fn add(&self, amount: u64) {
        // Relaxed is enough: no other memory access depends on the count.
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Converts a length to a metric value.
pub fn count(length: usize) -> u64 {
    u64::try_from(length).expect("a usize fits in 64 bits")
}
