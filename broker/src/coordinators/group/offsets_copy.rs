//! A mirror's access to a shard: it writes the offsets that it has read from its source.

use std::collections::BTreeSet;

use coordinator::{CopyConflict, Groups, Now, RequestId, Response};
use protocol::{ErrorCode, GroupId, TopicId, api::list_groups::ListGroupsRequest};

use super::{AppendedOffsets, GroupShard, ShardTerm};
use crate::coordinators::runtime::{Effects, Shard, Work};

impl Shard<GroupShard> {
    /// Runs a `copy` of offsets or start offsets, and waits for the commit. `may_write` is called
    /// under the shard's lock, so no wait lies between its verdict and the append.
    ///
    /// # Errors
    /// Those of the operation and of a commit. NOT_COORDINATOR if `term` has ended, and
    /// OPERATION_NOT_ATTEMPTED if `may_write` refuses.
    pub(crate) async fn copy_offsets(
        &self,
        term: ShardTerm,
        group: &GroupId,
        may_write: impl FnOnce() -> bool,
        copy: impl FnOnce(&Groups, RequestId, &AppendedOffsets<'_>, Now) -> coordinator::Effects,
    ) -> Result<Option<CopyConflict>, ErrorCode> {
        let response = self.submit_when_settled(group, Work::Long, |shard, request_id, now| {
            let refusal = if self.term() != Some(term) {
                ErrorCode::NotCoordinator
            } else if may_write() {
                return shard.decide(|groups, offsets| copy(groups, request_id, offsets, now));
            } else {
                ErrorCode::OperationNotAttempted
            };
            Ok(Effects {
                responses: vec![(request_id, Response::OffsetCopy(Err(refusal)))],
                write: None,
            })
        });
        match response.await? {
            Response::OffsetCopy(result) => result,
            other => unreachable!("a copy of offsets got the response {other:?}"),
        }
    }

    /// Each group with each of `topics` for which it has a copied offset.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR.
    pub(crate) async fn groups_with_copies(
        &self,
        term: ShardTerm,
        topics: BTreeSet<TopicId>,
    ) -> Result<BTreeSet<(GroupId, TopicId)>, ErrorCode> {
        self.confirm_leadership().await?;
        let all = ListGroupsRequest::default();
        let is_empty =
            self.serve(Work::Short, |shard, _| shard.groups().list_groups(&all).next().is_none());
        if is_empty.await? {
            return Ok(BTreeSet::new());
        }
        let reading = self.read_all_offsets(term, move |offsets| {
            let copies = offsets.filter(|(_, it)| it.is_copied && topics.contains(&it.topic_id));
            copies.fold(BTreeSet::new(), |mut groups, (key, value)| {
                groups.insert((key.group, value.topic_id));
                groups
            })
        });
        reading.await.ok_or(ErrorCode::NotCoordinator)
    }
}
