//! Sends a share group's recorded state changes to the share coordinator, and records their completion.
//!
//! The changes are idempotent, so attempts may overlap: a request makes one for its own changes, and
//! the group's timer starts further ones until none is left.

use std::sync::Arc;

use base::cluster::{ClusterView, ReadBarrier};
use coordinator::{
    Response, ShareStateChanges, ShareStateStep, StateChange,
    share::{NO_START_OFFSET, StateRequest},
};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, GroupId, Offset, limit, share_record::ShareSnapshotKey, variation::Limit,
};
use tokio::time::Instant;
use tracing::debug;

use super::GroupShard;
use crate::coordinators::{
    runtime::{Shard, Work},
    share::ShareCoordinator,
};

/// The limit on one attempt's requests in flight.
const REQUESTS_IN_FLIGHT_MAX: Limit = limit!(16, 1..=2);

#[derive(Debug)]
pub(crate) struct ShareStateSender {
    pub(super) cluster: Arc<ClusterView>,
    pub(super) coordinator: Arc<ShareCoordinator>,
}

impl ShareStateSender {
    /// Records a step, and makes one attempt at all recorded changes.
    ///
    /// # Errors
    /// Those of the step. COORDINATOR_NOT_AVAILABLE if a change is recorded but not complete.
    pub(crate) async fn apply(
        &self,
        shard: &Shard<GroupShard>,
        group_id: &GroupId,
        step: ShareStateStep,
    ) -> Result<(), ErrorCode> {
        let take = |step| take_step(shard, group_id, step);
        let is_listing = step == ShareStateStep::List;
        let mut recorded = take(step).await?;
        if recorded.has_missing_topics && self.knows_deleted_topics().await {
            take(ShareStateStep::DeleteMissingTopics).await?;
        }
        if recorded.has_missing_topics || !is_listing {
            recorded = take(ShareStateStep::List).await?;
        }

        let (state_epoch, count) = (recorded.epoch.0, recorded.changes.len());
        let send = async |((topic_id, partition), change)| {
            let request = match change {
                StateChange::Initialize { start_offset, sequence } => {
                    StateRequest::Initialize { state_epoch, start_offset, sequence }
                }
                StateChange::Delete { sequence } => StateRequest::Delete { sequence },
            };
            let key = ShareSnapshotKey { group_id: group_id.clone(), topic_id, partition };
            let result = self.coordinator.call(&key, request).await;
            result.inspect_err(|error| debug!(?key, ?error, "share state change failed")).ok()?;
            Some(((topic_id, partition), change))
        };
        let sending: Vec<_> = recorded.changes.into_iter().map(&send).collect();
        let results: Vec<_> =
            stream::iter(sending).buffered(REQUESTS_IN_FLIGHT_MAX.get()).collect().await;

        let complete: Vec<_> = results.into_iter().flatten().collect();
        let is_all = complete.len() == count;
        if !complete.is_empty() {
            take(ShareStateStep::Complete(complete)).await?;
        }
        if is_all { Ok(()) } else { Err(ErrorCode::CoordinatorNotAvailable) }
    }

    /// The stored start offset of a share-partition; -1 if it has none.
    pub(crate) async fn start_offset(&self, key: &ShareSnapshotKey) -> Result<Offset, ErrorCode> {
        let summary = self.coordinator.call(key, StateRequest::Summarize).await;
        Ok(summary.map_err(|it| it.error_code)?.map_or(NO_START_OFFSET, |it| it.start_offset))
    }

    /// Whether a topic that the metadata lacks is deleted. A previous coordinator may have known a newer
    /// topic, and a disaster recovery may yet adopt one.
    async fn knows_deleted_topics(&self) -> bool {
        !self.cluster.metadata.image().recovery().is_open
            && ReadBarrier::new(Arc::clone(&self.cluster)).wait(Instant::now()).await.is_ok()
    }
}

async fn take_step(
    shard: &Shard<GroupShard>,
    group_id: &GroupId,
    step: ShareStateStep,
) -> Result<ShareStateChanges, ErrorCode> {
    let response = shard.submit(Work::Long, |shard, request_id, now| {
        shard.decide(|groups, _| groups.step_share_state(request_id, group_id, &step, now))
    });
    match response.await? {
        Response::ShareState(result) => result,
        other => unreachable!("unexpected response to a share state step: {other:?}"),
    }
}
