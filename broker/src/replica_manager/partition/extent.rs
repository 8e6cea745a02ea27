//! The end of a replica's log, for the log reports after a disaster recovery.

use protocol::{LeaderEpoch, Offset};
use storage::{Log, LogExtent};

use super::Partition;

impl Partition {
    /// `None` if the log is offline, or is being truncated.
    pub(crate) fn extent(&self) -> Option<LogExtent> {
        let state = self.state();
        let is_readable = state.is_in_use() && !state.is_offline() && !state.log.is_truncating();
        is_readable.then(|| log_extent(&state.log, state.replica.high_watermark()))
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
