//! Metric instruments: counters that are updated as events happen. The `admin` layer collects them,
//! together with gauges that it computes at scrape time.

#[cfg(feature = "cli")]
pub(crate) mod history;
mod listeners;
mod quotas;
mod remote_storage;
mod request_trace;
mod requests;
mod slow_requests;
pub(crate) mod telemetry;

use std::{
    collections::BTreeSet,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use protocol::{PartitionIndex, TopicId};

pub(crate) use controller::histogram::{BUCKET_BOUNDS, Histogram, HistogramSnapshot};
pub(crate) use listeners::{ListenerMetrics, Listeners, OpenConnection};
pub(crate) use remote_storage::{RemoteMetrics, StoreOperation};
pub(crate) use request_trace::{CompletedRequest, RequestSummary, RequestTrace, Waiting, Waits};
pub(crate) use requests::{Phase, RequestKind, RequestTimes, Requests};
pub(crate) use slow_requests::SlowRequestLog;

/// Event counts since the process started.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// ISR shrinks of the partitions that this broker leads.
    pub(crate) isr_shrinks: Counter,
    /// ISR expansions of the partitions that this broker leads.
    pub(crate) isr_expands: Counter,
    pub(crate) traffic: Traffic,
    /// The samples for the console's charts.
    #[cfg(feature = "cli")]
    pub(crate) history: history::History,
    /// The bytes of batches that responses left in their files, for `sendfile`.
    pub(crate) zero_copy_bytes: Counter,
    pub(crate) requests: Requests,
    pub(crate) slow_request_log: SlowRequestLog,
    pub(crate) listeners: Listeners,
    pub(crate) quotas: quotas::QuotaMetrics,
    pub(crate) remote: RemoteMetrics,
    /// The metrics that clients push.
    pub(crate) telemetry: telemetry::Telemetry,
    /// Compactions that have ended without a failure.
    pub(crate) compactions: Counter,
    /// The damaged ranges that logs were found to have, and those that were repaired.
    pub(crate) damage_found: Counter,
    pub(crate) repairs: Counter,
    /// The damaged indexes, snapshots and checkpoints that checks have rebuilt.
    pub(crate) rebuilt_files: Counter,
    pub(crate) scrubbed_bytes: Counter,
    /// The result of the last complete check for hanging transactions.
    pub(crate) hanging_transactions: AtomicU64,
    /// Logs whose compaction has failed. They grow until the next restart.
    pub(crate) uncleanable: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
}

/// Traffic counters of one partition, or of the whole broker.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) messages_in: Counter,
    pub(crate) bytes_in: Counter,
    pub(crate) bytes_out: Counter,
    pub(crate) replication_bytes_in: Counter,
    pub(crate) replication_bytes_out: Counter,
    /// The counts at the last [`Self::take_growth`].
    #[cfg(feature = "cli")]
    sampled: [AtomicU64; 3],
}

impl Traffic {
    /// The bytes in, bytes out and records in since the last call. Only the history's sampler calls it.
    #[cfg(feature = "cli")]
    pub(crate) fn take_growth(&self) -> [u64; 3] {
        let counts = [&self.bytes_in, &self.bytes_out, &self.messages_in].map(Counter::get);
        std::array::from_fn(|it| {
            counts[it].saturating_sub(self.sampled[it].swap(counts[it], Ordering::Relaxed))
        })
    }

    /// Counts a batch appended from a producer.
    pub(crate) fn record_produced(&self, bytes: usize, records: i32) {
        self.bytes_in.add(count(bytes));
        self.messages_in.add(u64::try_from(records).unwrap_or(0));
    }

    /// Counts batches replicated from the leader.
    pub(crate) fn record_replicated(&self, bytes: usize) {
        self.replication_bytes_in.add(count(bytes));
    }

    /// Counts batches sent to a follower or a consumer.
    pub(crate) fn record_sent(&self, bytes: usize, to_follower: bool) {
        let out = if to_follower { &self.replication_bytes_out } else { &self.bytes_out };
        out.add(count(bytes));
    }
}

/// A monotonic counter.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn increment(&self) {
        self.add(1);
    }

    pub(crate) fn add(&self, amount: u64) {
        // Relaxed is enough: no other memory access depends on the count.
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Converts a length to a metric value.
pub(crate) fn count(length: usize) -> u64 {
    u64::try_from(length).expect("a usize fits in 64 bits")
}
