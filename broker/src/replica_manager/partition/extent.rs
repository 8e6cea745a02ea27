//! The end of a replica's log, for the log reports that elections and a disaster recovery compare.

use protocol::{LeaderEpoch, Offset, api::describe_replicas::EpochStart};
use storage::{Log, LogExtent};

use super::{Partition, description::latest_epochs};

/// The most leader epochs in a report. Logs diverge only within their last few.
const REPORTED_EPOCHS_MAX: usize = 8;

/// The end of a replica's log.
#[derive(Debug)]
pub(crate) struct LogEnd {
    pub(crate) extent: LogExtent,
    /// The latest epochs that have records, oldest first.
    pub(crate) epochs: Vec<EpochStart>,
    /// The highest offset that is known to be committed.
    pub(crate) committed_end: Offset,
}

impl Partition {
    /// `None` if the log is offline, or is being truncated.
    pub(crate) fn log_end(&self) -> Option<LogEnd> {
        let state = self.state();
        let is_readable = state.is_in_use() && !state.is_offline() && !state.log.is_truncating();
        is_readable.then(|| LogEnd {
            extent: log_extent(&state.log, state.replica.high_watermark()),
            epochs: latest_epochs(&state.log, REPORTED_EPOCHS_MAX),
            committed_end: state.replica.high_watermark().max(state.damage.committed_end),
        })
    }
}

pub(crate) fn log_extent(log: &Log, high_watermark: Offset) -> LogExtent {
    let (start, end) = (log.log_start_offset(), log.log_end_offset());
    // The epoch of an emptied log may be that of a leader whose records it never had.
    let last_epoch = log.last_epoch().filter(|_| start < end);
    // An epoch starts where the previous one ends.
    let previous = last_epoch.and_then(|epoch| log.epoch_end_offset(LeaderEpoch(epoch.0 - 1)));
    LogExtent {
        log_start_offset: start,
        log_end_offset: end,
        high_watermark: high_watermark.max(start).min(end),
        last_epoch: last_epoch.unwrap_or_default(),
        last_epoch_start: previous.map_or(start, |(_, end)| end.max(start)),
    }
}
