//! The lowest start offset that any share group has in a partition. A group's state may be at any
//! share coordinator, so a lookup asks all of them.

use std::collections::{BTreeMap, BTreeSet};

use controller::join::join_all;
use protocol::{
    BrokerId, ErrorCode, Offset, PartitionIndex, TopicId,
    api::list_share_starts::{ListShareStartsRequest, ShareStart},
};
use tokio::time::timeout;

use super::{SHARE_STATE_TOPIC, ShareCoordinator};
use crate::coordinators::runtime::Work;

/// The lowest start offset of each partition that a share group reads.
pub(crate) type LowestStarts = BTreeMap<(TopicId, PartitionIndex), Offset>;

/// Adds one group's start offset.
pub(super) fn lower(starts: &mut LowestStarts, key: (TopicId, PartitionIndex), offset: Offset) {
    let lowest = starts.entry(key).or_insert(offset);
    *lowest = offset.min(*lowest);
}

impl ShareCoordinator {
    /// Asks every share coordinator. The result is complete, or an error.
    pub(crate) async fn lowest_starts(
        &self,
        topic_ids: &[TopicId],
    ) -> Result<LowestStarts, ErrorCode> {
        let (image, unavailable) =
            (self.cluster.metadata.owned_image(), ErrorCode::CoordinatorNotAvailable);
        let mut by_leader = BTreeMap::<BrokerId, Vec<_>>::new();
        if let Some(topic) = image.topics().get(SHARE_STATE_TOPIC) {
            for (index, partition) in topic.partitions() {
                by_leader.entry(partition.leader.ok_or(unavailable)?).or_default().push(index);
            }
        }

        let lookups = by_leader.into_iter().map(|(leader, state_partitions)| async move {
            let request =
                ListShareStartsRequest { state_partitions, topic_ids: topic_ids.to_vec() };
            timeout(self.write_timeout, self.channel.call(leader, &request)).await.ok()?.ok()
        });

        let mut starts = LowestStarts::new();
        for response in join_all(lookups).await {
            let response = response.ok_or(unavailable)?;
            if !response.error_code.is_none() {
                return Err(response.error_code);
            }
            for start in response.starts {
                lower(&mut starts, (start.topic_id, start.partition), start.start_offset);
            }
        }
        Ok(starts)
    }

    /// Serves a ListShareStarts request.
    pub(crate) async fn list_starts(
        &self,
        request: &ListShareStartsRequest,
    ) -> Result<Vec<ShareStart>, ErrorCode> {
        let topic_ids: BTreeSet<_> = request.topic_ids.iter().copied().collect();
        let mut starts = LowestStarts::new();
        for index in request.state_partitions.iter().copied().collect::<BTreeSet<_>>() {
            let shard = self.runtime.shard(index).ok_or(ErrorCode::NotCoordinator)?;
            let added =
                shard.serve(Work::Long, |shard, _| shard.add_starts(&topic_ids, &mut starts));
            added.await?.map_err(|_unreadable| ErrorCode::CoordinatorNotAvailable)?;
        }

        let to_start = |((topic_id, partition), start_offset)| ShareStart {
            topic_id,
            partition,
            start_offset,
        };
        Ok(starts.into_iter().map(to_start).collect())
    }
}
