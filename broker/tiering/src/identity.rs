//! The objects that identify a cluster's store, and show that the cluster still runs.

use std::time::Duration;

use protocol::{Timestamp, Uuid};

const DIRECTORY: &str = "/store/";
const HEARTBEAT_SUFFIX: &str = ".heartbeat";

/// GCS takes one write a second for each key.
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The allowance for slow requests and for the difference between clocks.
const HEARTBEAT_DELAY_MAX: Duration = Duration::from_secs(3);

/// One cluster's store. A cluster that is created again with the same cluster id has another store id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreIdentity<'a> {
    /// The cluster.
    pub cluster_id: &'a str,
    /// The id that its controller has recorded.
    pub store_id: Uuid,
}

impl<'a> StoreIdentity<'a> {
    /// The prefix that lists the identities and heartbeats under a cluster id.
    #[must_use]
    pub fn prefix(cluster_id: &str) -> String {
        format!("{cluster_id}{DIRECTORY}")
    }

    /// The key of the object whose existence identifies the store, and any copy of it.
    #[must_use]
    pub fn key(self) -> String {
        format!("{}{DIRECTORY}{}", self.cluster_id, self.store_id)
    }

    /// The key of the [`Heartbeat`], which is the only object that is overwritten.
    #[must_use]
    pub fn heartbeat_key(self) -> String {
        self.key() + HEARTBEAT_SUFFIX
    }

    /// Parses either key.
    #[must_use]
    pub fn parse(key: &'a str) -> Option<Self> {
        let (cluster_id, id) = key.trim_end_matches(HEARTBEAT_SUFFIX).rsplit_once(DIRECTORY)?;
        Some(Self { cluster_id, store_id: id.parse().ok()? })
    }
}

protocol::stored! {
    /// The sign of a running cluster, whose partitions may all be idle.
    type 6, versions 0..=0;
    Heartbeat {
        written_at: Timestamp { 0.. },
        interval_ms: u64 { 0.. },
        /// The life that uses the store. Zero below `metadata.version` 7.
        life: Uuid { 0.., tag 0 },
        /// The lives that it descends from. Zero stands for the time below `metadata.version` 7.
        ancestors: Vec<Uuid> { 0.., tag 1 },
    }
}

impl Heartbeat {
    /// The heartbeat of a broker with this `remote.log.manager.task.interval.ms`.
    #[must_use]
    pub fn new(written_at: Timestamp, task_interval: Duration) -> Self {
        let interval = task_interval.saturating_mul(2).max(HEARTBEAT_INTERVAL_MIN);
        let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        Self { written_at, interval_ms, ..Self::default() }
    }

    /// The time until the next one.
    #[must_use]
    pub fn interval(&self) -> Duration {
        Duration::from_millis(self.interval_ms)
    }

    /// Whether the next one should have been written before `time`.
    #[must_use]
    pub fn is_missed_at(&self, time: Timestamp) -> bool {
        self.time_until_expiry(time) < self.interval() + HEARTBEAT_DELAY_MAX / 2
    }

    /// The time until two further ones are overdue.
    #[must_use]
    pub fn time_until_expiry(&self, now: Timestamp) -> Duration {
        let age =
            Duration::from_millis(now.0.saturating_sub(self.written_at.0).try_into().unwrap_or(0));
        (2 * self.interval() + HEARTBEAT_DELAY_MAX).saturating_sub(age)
    }
}
