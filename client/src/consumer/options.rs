//! Consumer options.

use std::time::Duration;

use protocol::Timestamp;

use crate::offsets::{Isolation, OffsetSpec};

/// Where to resume if there is no position or it is out of range (`auto.offset.reset`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OffsetReset {
    /// A new reader starts at the end of the log. One that has read before resumes at the log start
    /// offset, so it skips no record that the log still has. A group has read before if it has
    /// any committed offset, or the member has had partitions. So it reads an added partition, or a
    /// topic that is created again, from its start.
    #[default]
    Auto,
    /// At the log start offset.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record no older than this by the wall clock, or at the end if there is none
    /// (KIP-1106).
    ByDuration(Duration),
    /// Do not reset: [`Consumer::poll`](super::Consumer::poll) returns
    /// [`Error::OffsetOutOfRange`](crate::Error::OffsetOutOfRange), or
    /// [`Error::LogTruncated`](crate::Error::LogTruncated) if consumed records were truncated.
    None,
}

impl OffsetReset {
    /// The policy for a reader that has read before.
    pub(super) fn when_resuming(self) -> Self {
        if self == Self::Auto { Self::Earliest } else { self }
    }

    /// The position to reset to, given the wall-clock time.
    pub(super) fn offset_spec(self, now: Timestamp) -> Option<OffsetSpec> {
        match self {
            Self::Earliest => Some(OffsetSpec::Beginning),
            Self::Auto | Self::Latest => Some(OffsetSpec::End),
            Self::ByDuration(ago) => {
                let ago = i64::try_from(ago.as_millis()).unwrap_or(i64::MAX);
                Some(OffsetSpec::Time(Timestamp(now.0.saturating_sub(ago).max(0))))
            }
            Self::None => None,
        }
    }
}

/// Consumer options. The defaults are Kafka's, except for `isolation` and `offset_reset`;
/// `read_ahead_bytes` has no Kafka equivalent.
///
/// ```
/// use client::{ConsumerOptions, Isolation, OffsetReset};
///
/// let options = ConsumerOptions {
///     isolation: Isolation::ReadUncommitted,
///     offset_reset: OffsetReset::Earliest,
///     ..Default::default()
/// };
/// assert_eq!(options.poll_records_max, 500);
/// ```
#[derive(Clone, Debug)]
pub struct ConsumerOptions {
    /// Which transactional records are returned. Kafka's `isolation.level`.
    pub isolation: Isolation,
    /// Where to resume without a valid position. Kafka's `auto.offset.reset`.
    pub offset_reset: OffsetReset,
    /// How long a broker may wait for `min_bytes`. Kafka's `fetch.max.wait.ms`.
    pub max_wait: Duration,
    /// The number of bytes that a broker waits for. Kafka's `fetch.min.bytes`.
    pub min_bytes: i32,
    /// The maximum bytes per response, unless its first batch is larger. Kafka's `fetch.max.bytes`.
    pub max_bytes: i32,
    /// The maximum bytes per partition in a response. Kafka's `max.partition.fetch.bytes`.
    pub partition_max_bytes: i32,
    /// The maximum prefetched bytes, before decompression. Each broker gets an equal share: half
    /// for the response being returned, half for the next. An oversized batch may exceed the limit,
    /// and each partition's current decompressed batch is not counted.
    pub read_ahead_bytes: usize,
    /// The maximum decompressed size of a batch, in bytes. The default, 2 GiB, is the most that an
    /// Ottla broker accepts.
    pub batch_bytes_max: usize,
    /// The maximum number of records per poll. Kafka's `max.poll.records`.
    pub poll_records_max: usize,
}

impl ConsumerOptions {
    /// Kafka's defaults: aborted records are returned, and a lost position resets to the end.
    #[must_use]
    pub fn kafka_defaults() -> Self {
        Self {
            isolation: Isolation::ReadUncommitted,
            offset_reset: OffsetReset::Latest,
            ..Self::default()
        }
    }
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            isolation: Isolation::default(),
            offset_reset: OffsetReset::default(),
            max_wait: Duration::from_millis(500),
            min_bytes: 1,
            max_bytes: 50 << 20,
            partition_max_bytes: 1 << 20,
            read_ahead_bytes: 64 << 20,
            batch_bytes_max: protocol::records::DECOMPRESSED_BYTES_MAX,
            poll_records_max: 500,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_by_duration_subtracts_from_now() {
        let reset = |ago| OffsetReset::ByDuration(Duration::from_millis(ago));
        assert_eq!(reset(30).offset_spec(Timestamp(100)), Some(OffsetSpec::Time(Timestamp(70))));
        assert_eq!(reset(300).offset_spec(Timestamp(100)), Some(OffsetSpec::Time(Timestamp(0))));
        assert_eq!(OffsetReset::None.offset_spec(Timestamp(100)), None);
    }
}
