//! Offset retention rules (KIP-211).

use std::{collections::BTreeSet, time::Duration};

use protocol::{Timestamp, TopicName, group_record::OffsetCommitValue};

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
