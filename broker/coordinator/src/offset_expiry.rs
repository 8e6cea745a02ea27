//! Offset retention rules (KIP-211).
//!
//! A group whose offsets have expired skips the records that it has not read. The coordinator does not know the logs,
//! so it derives how long an offset stays from how long the topic keeps its records.

use std::{collections::BTreeSet, time::Duration};

use protocol::{Timestamp, TopicName, group_record::OffsetCommitValue};

/// The longest time to which a topic extends the retention of its offsets.
const EXTENDED_RETENTION_MAX: Duration = Duration::from_hours(365 * 24);

/// How far a group may lag when it stops, and still find every tombstone for as long as it has offsets.
const TOMBSTONE_LAG_MAX: Duration = Duration::from_hours(5 * 24);

/// How long a topic keeps what a paused group has yet to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicRetention {
    /// The `retention.ms` of a topic that is not compacted; [`Duration::MAX`] if it is unlimited.
    Records(Duration),
    /// The `delete.retention.ms` of a compacted topic.
    Tombstones(Duration),
}

impl TopicRetention {
    /// The retention of the topic's offsets, which is never below `least`.
    pub(crate) fn extend(self, least: Duration) -> Duration {
        let wanted = match self {
            // Every record that arrives within `least` expires before the offset does.
            Self::Records(retention) => least.saturating_add(retention),
            // An older offset would let its group resume behind a removed tombstone.
            Self::Tombstones(retention) => retention.saturating_sub(TOMBSTONE_LAG_MAX),
        };
        wanted.min(EXTENDED_RETENTION_MAX).max(least)
    }
}

/// Which offsets of a group may expire, and when their retention starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OffsetExpiry {
    /// No offset expires: the group is active.
    Never,
    /// Retention starts when the group became empty (-1 if unknown), or at a later commit.
    SinceEmpty(Timestamp),
    /// Retention starts at each offset's commit. Offsets of the subscribed topics don't expire.
    SinceCommit { except: BTreeSet<TopicName> },
}

impl OffsetExpiry {
    /// The rule for a group that only stores offsets. No rule expires an offset earlier.
    pub(crate) fn since_commit() -> Self {
        Self::SinceCommit { except: BTreeSet::new() }
    }

    /// Whether an offset has expired.
    pub(crate) fn is_expired(
        &self,
        topic: &TopicName,
        committed: &OffsetCommitValue,
        retention: Duration,
        now: Timestamp,
    ) -> bool {
        let since = match self {
            Self::Never => return false,
            Self::SinceCommit { except } if except.contains(topic) => return false,
            // A commit from a non-member also restarts the retention.
            Self::SinceEmpty(since) => (*since).max(committed.commit_timestamp),
            Self::SinceCommit { .. } => committed.commit_timestamp,
        };
        // Before version 5, OffsetCommit carries its own retention time.
        if committed.expire_timestamp >= Timestamp(0) {
            return now >= committed.expire_timestamp;
        }
        let kept_ms = u128::try_from(now.0.saturating_sub(since.0)).unwrap_or(0);
        kept_ms >= retention.as_millis()
    }
}
