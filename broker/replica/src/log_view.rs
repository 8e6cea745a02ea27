//! The facts about a log that the rules need, beyond the offsets that the replica tracks.

use std::ops::Range;

use protocol::{LeaderEpoch, Offset};
use storage::{LeaderEpochCache, Log};

/// A log at one moment.
#[derive(Debug)]
pub struct LogView<'a> {
    pub epochs: &'a LeaderEpochCache,
    /// See [`Log::last_epoch`].
    pub last_epoch: Option<LeaderEpoch>,
    /// See [`Log::holes`].
    pub holes: Vec<Range<Offset>>,
    /// `delete.retention.ms`, if the log is compacted.
    pub tombstone_retention_ms: Option<i64>,
}

impl<'a> From<&'a Log> for LogView<'a> {
    fn from(log: &'a Log) -> Self {
        let config = log.config();
        Self {
            epochs: log.epochs(),
            last_epoch: log.last_epoch(),
            holes: log.holes().map(|hole| hole.offsets).collect(),
            tombstone_retention_ms: config.compact.then_some(config.delete_retention_ms),
        }
    }
}
