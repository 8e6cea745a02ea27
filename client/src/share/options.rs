//! Share consumer options.

use std::time::Duration;

/// How strictly a leader observes `poll_records_max` (`share.acquire.mode`, KIP-1206).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcquireMode {
    /// The leader acquires whole batches. Records beyond the limit wait, locked, for later polls.
    #[default]
    BatchOptimized,
    /// The leader acquires no more than the limit, which suits slow processing. A broker that
    /// serves only ShareFetch v1 ignores this mode.
    RecordLimit,
}

/// Share consumer options. The defaults are Kafka's. The start offset, isolation level, lock
/// duration and delivery limit are configs of the group.
///
/// ```
/// use client::{AcquireMode, ShareConsumerOptions};
///
/// let mut options = ShareConsumerOptions::default();
/// options.poll_records_max = 1;
/// options.acquire_mode = AcquireMode::RecordLimit;
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShareConsumerOptions {
    /// The maximum number of records per poll, and per fetch from one leader (`max.poll.records`).
    pub poll_records_max: usize,
    /// Whether a fetch may acquire more than `poll_records_max` (`share.acquire.mode`).
    pub acquire_mode: AcquireMode,
    /// How long a leader may wait for `min_bytes` (`fetch.max.wait.ms`). Acknowledgements for that
    /// leader wait behind the fetch.
    pub max_wait: Duration,
    /// The number of bytes that a leader waits for (`fetch.min.bytes`).
    pub min_bytes: i32,
    /// The maximum bytes per response, unless its first batch is larger (`fetch.max.bytes`).
    pub max_bytes: i32,
    /// The maximum decompressed size of a batch, in bytes.
    pub batch_bytes_max: usize,
    /// The time without a poll after which the member leaves the group, so that other members get
    /// its partitions. The next poll rejoins (`max.poll.interval.ms`).
    pub max_poll_interval: Duration,
}

impl Default for ShareConsumerOptions {
    fn default() -> Self {
        Self {
            poll_records_max: 500,
            acquire_mode: AcquireMode::default(),
            max_wait: Duration::from_millis(500),
            min_bytes: 1,
            max_bytes: 50 << 20,
            batch_bytes_max: protocol::records::DECOMPRESSED_BYTES_MAX,
            max_poll_interval: Duration::from_secs(5 * 60),
        }
    }
}
