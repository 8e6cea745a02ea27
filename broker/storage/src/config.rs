//! The topic configs that apply to a log. The `metadata` crate defines and validates them.

use protocol::{LeaderEpoch, Timestamp};

/// The configs of one log, named as in Kafka with `_` for `.`.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: the size at which a segment is rolled.
    pub segment_bytes: u32,
    /// `segment.ms`: the age, by record timestamps, at which a segment is rolled.
    pub segment_ms: i64,
    /// Subtracted from `segment_ms`, so that logs do not all roll at once. The caller draws it
    /// between 0 and `segment.jitter.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: the index size at which a segment is rolled.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: the number of log bytes between index entries.
    pub index_interval_bytes: u32,
    /// `retention.ms`: how long records are kept. `None` is unlimited.
    pub retention_ms: Option<i64>,
    /// How much longer the owner may keep records for a share group.
    pub retention_hold_ms: i64,
    /// If the topic was restored from a backup: the time from which `retention_ms` counts for older records.
    pub restored_at: Option<Timestamp>,
    /// Whether a segment's age counts from its arrival at the leader, if that is later than its timestamps.
    pub ages_from_arrival: bool,
    /// For how long after a stricter setting the removed records go to the trash; 0 if they never do.
    pub trash_ms: i64,
    /// `retention.bytes`: the log size to retain. `None` is unlimited.
    pub retention_bytes: Option<u64>,
    /// The `retention.ms` and `retention.bytes` of a mirror, which only its source applies.
    pub source_retention_ms: Option<i64>,
    /// See `source_retention_ms`.
    pub source_retention_bytes: Option<u64>,
    /// Whether `cleanup.policy` includes `compact`. A compacted log may have offset gaps.
    pub compact: bool,
    /// Whether `cleanup.policy` includes `delete`, which enables retention by time and size.
    pub delete: bool,
    /// Whether the topic is tiered. The log then has no retention of its own: the leader moves the log start
    /// offset past the records that the bucket has.
    pub is_tiered: bool,
    /// A mirror has copied the batches of lower leader epochs; -1 if the topic never was a mirror.
    pub first_local_epoch: LeaderEpoch,
    /// `min.cleanable.dirty.ratio`: the dirty ratio, from 0 to 1, above which the log is cleaned.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: the minimum age of a record before it is compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: the age at which a record is compacted regardless of the dirty
    /// ratio.
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: how long a tombstone is kept after the records that it deletes are
    /// removed.
    pub delete_retention_ms: i64,
    /// Limits `delete_retention_ms` for transaction markers.
    pub marker_retention_ms_max: i64,
    /// Set if appends are copied to the journal. It must be a new random number each time the log is
    /// opened: the ids of the log's entries count up from it.
    pub journal_seed: Option<u64>,
    /// Applies only while the log is opened.
    pub recovery: RecoveryConfig,
}

/// The metadata that recovery takes into account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecoveryConfig {
    /// Whether records are dropped only for a recorded reason. Intact batches after a bad one then stay, and a first
    /// segment above the recorded log start offset is a hole. Recovery ignores it for a log from before checksums.
    pub is_protected: bool,
    /// The partition's leader epoch, which no batch exceeds.
    pub leader_epoch: Option<LeaderEpoch>,
}

impl LogConfig {
    /// The age at which a segment is rolled. The active segment is never compacted, so
    /// `max.compaction.lag.ms` can force a roll before `segment.ms`.
    pub(crate) fn segment_age_max_ms(&self) -> i64 {
        let lag_ms = if self.compact { self.max_compaction_lag_ms } else { i64::MAX };
        self.segment_ms.min(lag_ms).saturating_sub(self.segment_jitter_ms)
    }
}

/// Kafka's defaults.
impl Default for LogConfig {
    fn default() -> Self {
        const WEEK_MS: i64 = 7 * 24 * 60 * 60 * 1000;
        Self {
            segment_bytes: 1 << 30,
            segment_ms: WEEK_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: Some(WEEK_MS),
            retention_hold_ms: 0,
            restored_at: None,
            ages_from_arrival: false,
            trash_ms: 0,
            retention_bytes: None,
            source_retention_ms: None,
            source_retention_bytes: None,
            compact: false,
            delete: true,
            is_tiered: false,
            first_local_epoch: LeaderEpoch(-1),
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 24 * 60 * 60 * 1000,
            marker_retention_ms_max: i64::MAX,
            journal_seed: None,
            recovery: RecoveryConfig::default(),
        }
    }
}
