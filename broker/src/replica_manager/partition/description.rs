//! A replica's offsets and leader epochs, for DescribeReplicas.

use protocol::{
    ErrorCode, LeaderEpoch, Offset,
    api::describe_replicas::{DescribedReplica, EPOCHS_MAX, EpochStart, FollowerPosition},
};
use storage::Log;

use super::Partition;

impl Partition {
    /// Takes all offsets under one lock.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER if the log was closed, KAFKA_STORAGE_ERROR.
    pub(crate) fn describe(&self, include_epochs: bool) -> Result<DescribedReplica, ErrorCode> {
        let state = self.state();
        if !state.is_in_use() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if state.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        let replicas = state.assignment.iter().flat_map(|known| &known.replicas);
        let followers = replicas.filter_map(|broker| {
            let log_end_offset = state.replica.leader().ok()?.follower_end_offset(*broker)?;
            Some(FollowerPosition { broker_id: *broker, log_end_offset })
        });
        let (leader_high_watermark_epoch, leader_high_watermark) =
            state.last_leader_high_watermark.unwrap_or((LeaderEpoch(-1), Offset(-1)));
        Ok(DescribedReplica {
            partition_index: self.name.partition,
            error_code: ErrorCode::None,
            log_start_offset: state.log.log_start_offset(),
            log_end_offset: state.log.log_end_offset(),
            high_watermark: state.replica.high_watermark(),
            leader_high_watermark,
            leader_high_watermark_epoch,
            epochs: if include_epochs { latest_epochs(&state.log, EPOCHS_MAX) } else { Vec::new() },
            followers: followers.collect(),
            cleaned_end: state.log.cleaned_end(),
            size_bytes: i64::try_from(state.log.size_in_bytes()).unwrap_or(i64::MAX),
        })
    }
}

/// The latest epochs that have records, oldest first.
pub(super) fn latest_epochs(log: &Log, count_max: usize) -> Vec<EpochStart> {
    let (mut epochs, mut end) = (Vec::new(), log.log_end_offset());
    while epochs.len() < count_max
        && let Some(epoch) = log.epoch_for_offset(end.plus(-1))
    {
        // An epoch starts where the previous one ends.
        let previous = log.epoch_end_offset(LeaderEpoch(epoch.0 - 1));
        end = previous.map_or_else(|| log.log_start_offset(), |(_, end)| end);
        epochs.push(EpochStart { epoch, start_offset: end });
        if end <= log.log_start_offset() {
            break;
        }
    }
    epochs.reverse();
    epochs
}
