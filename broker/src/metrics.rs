//! Metric instruments: counters that are updated as events happen. The `admin` layer collects them,
//! together with gauges that it computes at scrape time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use protocol::{ApiKey, PartitionIndex, TopicId};

/// What has happened since the node's process started.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// How often replicas left the in-sync replicas of a partition that this broker leads.
    pub(crate) isr_shrinks: Counter,
    /// How often replicas joined them.
    pub(crate) isr_expands: Counter,
    pub(crate) traffic: Traffic,
    pub(crate) requests: Requests,
    /// Logs whose compaction has failed: they grow until the next start.
    pub(crate) uncleanable: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
}

/// What went through a partition, or through all of them.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) messages_in: Counter,
    pub(crate) bytes_in: Counter,
    pub(crate) bytes_out: Counter,
    pub(crate) replication_bytes_in: Counter,
    pub(crate) replication_bytes_out: Counter,
}

impl Traffic {
    /// A producer's batch was appended.
    pub(crate) fn produced(&self, bytes: usize, records: i32) {
        self.bytes_in.add(count(bytes));
        self.messages_in.add(u64::try_from(records).unwrap_or(0));
    }

    /// A leader's batches were appended.
    pub(crate) fn replicated(&self, bytes: usize) {
        self.replication_bytes_in.add(count(bytes));
    }

    /// Batches are sent: to a follower, or to a consumer.
    pub(crate) fn sent(&self, bytes: usize, to_follower: bool) {
        let out = if to_follower { &self.replication_bytes_out } else { &self.bytes_out };
        out.add(count(bytes));
    }
}

/// Counts up.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    /// One more.
    pub(crate) fn one(&self) {
        self.add(1);
    }

    fn add(&self, more: u64) {
        // Nothing else is concluded from it, so the order doesn't matter.
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Requests, by their API.
#[derive(Debug)]
pub(crate) struct Requests {
    pub(crate) by_api: BTreeMap<ApiKey, Counter>,
}

impl Default for Requests {
    fn default() -> Self {
        Self { by_api: ApiKey::ALL.iter().map(|key| (*key, Counter::default())).collect() }
    }
}

impl Requests {
    /// One of these has come.
    pub(crate) fn count(&self, key: ApiKey) {
        if let Some(counter) = self.by_api.get(&key) {
            counter.one();
        }
    }
}

/// A number of things, as it's shown.
pub(crate) fn count(things: usize) -> u64 {
    u64::try_from(things).expect("a usize has no more than 64 bits")
}
