//! The lag of share-partitions (KIP-1226). It comes from the stored state and the logs' bounds, so any
//! broker can compute it, and no leader needs to have the share-partition loaded.

use std::{ops::Range, time::Duration};

use coordinator::share::{StateRequest, pending_dead_letters};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, limit,
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
    variation::Limit,
};
use tokio::time::sleep;

use super::SharePartitionManager;

/// The limit on one lookup's reads in flight at the share coordinators.
const READS_IN_FLIGHT_MAX: Limit = limit!(16, 1..=2);

/// A share group's progress in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) start_offset: Offset,
    /// The number of unfinished offsets. `None` if the partition's leader did not respond, or its log has lost records.
    pub(crate) lag: Option<i64>,
    pub(crate) pending_dead_letters: i64,
    /// Whether those records fill the limit on unfinished ones, so that no new record is delivered.
    pub(crate) is_stopped: bool,
}

impl Progress {
    /// Deleted records don't count, although only a fetch stores that.
    fn new(
        value: &ShareSnapshotValue,
        log: Option<&Range<Offset>>,
        unfinished_max: impl FnOnce() -> i64,
    ) -> Self {
        let pending_dead_letters = pending_dead_letters(&value.state_batches);
        let lag = |log: &Range<Offset>| {
            let finished = i64::from(value.delivery_complete_count.max(0));
            (log.end.0 - value.start_offset.0 - finished).min(log.end.0 - log.start.0).max(0)
        };
        Self {
            leader_epoch: value.leader_epoch,
            start_offset: log.map_or(value.start_offset, |log| value.start_offset.max(log.start)),
            lag: log.filter(|log| value.start_offset <= log.end).map(lag),
            pending_dead_letters,
            is_stopped: pending_dead_letters > 0 && pending_dead_letters >= unfinished_max(),
        }
    }
}

impl SharePartitionManager {
    /// The progress for each key, or `None` while it has no start offset. Waits for the share
    /// coordinators and then for the leaders, for at most `step_timeout` each.
    ///
    /// Errors: COORDINATOR_NOT_AVAILABLE, whatever the cause. An admin client would take
    /// NOT_COORDINATOR for the group coordinator's.
    pub(crate) async fn progress(
        &self,
        keys: &[ShareSnapshotKey],
        step_timeout: Duration,
    ) -> Vec<Result<Option<Progress>, ErrorCode>> {
        let mut reads = Vec::new();
        for (index, key) in keys.iter().enumerate() {
            let read = self.coordinator.call(key, StateRequest::Summarize);
            reads.push(async move { (index, read.await) });
        }
        let reads = stream::iter(reads).buffer_unordered(READS_IN_FLIGHT_MAX.get());
        let summaries: Vec<_> = reads.take_until(sleep(step_timeout)).collect().await;
        // After the summaries, so that no start offset is ahead of its log's end.
        let partitions: Vec<_> = keys.iter().map(|key| (key.topic_id, key.partition)).collect();
        let bounds = self.log_bounds_within(&partitions, step_timeout).await;
        let mut results = vec![Err(ErrorCode::CoordinatorNotAvailable); keys.len()];
        for (index, summary) in summaries {
            let Ok(value) = summary else { continue };
            let started = value.filter(|value| value.start_offset >= Offset(0));
            let unfinished_max = || self.settings(&keys[index].group_id).delivery.unfinished_max;
            results[index] = Ok(started
                .map(|it| Progress::new(&it, bounds.get(&partitions[index]), unfinished_max)));
        }
        results
    }
}
