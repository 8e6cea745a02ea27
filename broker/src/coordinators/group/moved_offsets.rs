//! Holds back a group's requests while its offsets follow a deleted or undeleted topic.

use coordinator::{Now, RequestId, Response};
use protocol::{ErrorCode, GroupId};
use tokio::task::yield_now;

use super::GroupShard;
use crate::coordinators::runtime::{Effects, Shard, Work};

impl Shard<GroupShard> {
    /// Like [`Shard::submit`], for a request that writes a group's offsets.
    ///
    /// # Errors
    /// Those of [`Shard::submit`], and those of a commit if a move fails.
    pub(crate) async fn submit_when_settled(
        &self,
        group: &GroupId,
        work: Work,
        request: impl FnOnce(
            &mut GroupShard,
            RequestId,
            Now,
        ) -> Result<Effects<GroupShard>, store::Error>,
    ) -> Result<Response, ErrorCode> {
        self.submit_when(group, work, |shard| shard.groups().are_offsets_settled(group), request)
            .await
    }

    /// Waits until the group's offsets for undeleted topics are committed under their names.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn await_returning_offsets(&self, group: &GroupId) -> Result<(), ErrorCode> {
        let are_appended = |shard: &mut GroupShard| !shard.groups().awaits_returning_offsets(group);
        let have_returned = self.serve(Work::Short, |shard, _| {
            are_appended(shard) && !shard.has_unapplied_returns(group)
        });
        if have_returned.await? {
            return Ok(());
        }

        let committing =
            self.submit_when(group, Work::Long, are_appended, |shard, request_id, now| {
                shard.decide(|groups, _| groups.await_moved_offsets(request_id, now))
            });
        match committing.await {
            Ok(Response::OffsetsMoved(ErrorCode::None)) => Ok(()),
            Err(ErrorCode::NotCoordinator) => Err(ErrorCode::NotCoordinator),
            // Every consumer retries this error.
            _ => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }

    /// Takes steps that settle the group's offsets until `is_ready`. The request runs under the same
    /// lock as that check, so no metadata change comes between them.
    async fn submit_when(
        &self,
        group: &GroupId,
        mut work: Work,
        is_ready: impl Fn(&mut GroupShard) -> bool,
        request: impl FnOnce(
            &mut GroupShard,
            RequestId,
            Now,
        ) -> Result<Effects<GroupShard>, store::Error>,
    ) -> Result<Response, ErrorCode> {
        let mut request = Some(request);
        loop {
            let submitting = self.submit(work, |shard, request_id, now| {
                match request.take_if(|_| is_ready(shard)) {
                    Some(request) => request(shard, request_id, now),
                    None => shard.decide(|groups, offsets| {
                        groups.settle_offsets(request_id, group, offsets, now)
                    }),
                }
            });
            let response = submitting.await?;

            match response {
                _ if request.is_none() => return Ok(response),
                // A step that only reads responds at once, and a large group needs many.
                Response::OffsetsMoved(ErrorCode::None) => {
                    work = Work::Long;
                    yield_now().await;
                }
                Response::OffsetsMoved(error) => return Err(error),
                other => unreachable!("unexpected response to a move of offsets: {other:?}"),
            }
        }
    }
}
