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

/// The start offsets of all share groups in some topics.
#[derive(Debug, Default)]
pub(crate) struct ShareStarts {
    by_partition: BTreeMap<(TopicId, PartitionIndex), Vec<Offset>>,
    /// The highest number of groups in any partition of each topic.
    groups: BTreeMap<TopicId, usize>,
}

impl ShareStarts {
    fn add(&mut self, start: &ShareStart) {
        let offsets = self.by_partition.entry((start.topic_id, start.partition)).or_default();
        offsets.push(start.start_offset);

        let groups = self.groups.entry(start.topic_id).or_default();
        *groups = offsets.len().max(*groups);
    }

    /// The first offset that some group has not finished. `None` if no group reads the topic.
    ///
    /// A group gets state for an added partition only with its next heartbeat, and then starts at 0.
    pub(crate) fn lowest(&self, key: (TopicId, PartitionIndex)) -> Option<Offset> {
        let groups = *self.groups.get(&key.0)?;
        match self.by_partition.get(&key) {
            Some(offsets) if offsets.len() == groups => offsets.iter().copied().min(),
            _ => Some(Offset(0)),
        }
    }
}

impl ShareCoordinator {
    /// Asks every share coordinator. The result is complete, or an error.
    pub(crate) async fn starts(&self, topic_ids: &[TopicId]) -> Result<ShareStarts, ErrorCode> {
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

        let mut starts = ShareStarts::default();
        for response in join_all(lookups).await {
            let response = response.ok_or(unavailable)?;
            if !response.error_code.is_none() {
                return Err(response.error_code);
            }
            for start in &response.starts {
                starts.add(start);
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
        let mut starts = Vec::new();
        for index in request.state_partitions.iter().copied().collect::<BTreeSet<_>>() {
            let shard = self.runtime.shard(index).ok_or(ErrorCode::NotCoordinator)?;
            let added =
                shard.serve(Work::Long, |shard, _| shard.add_starts(&topic_ids, &mut starts));
            added.await?.map_err(|_unreadable| ErrorCode::CoordinatorNotAvailable)?;
        }

        Ok(starts)
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    #[test]
    fn group_without_state_in_an_added_partition_has_finished_nothing_there() {
        let (topic_id, mut starts) = (Uuid([1; 16]), ShareStarts::default());
        for (partition, offset) in [(0, 7), (0, 5), (1, 9)] {
            let (partition, start_offset) = (PartitionIndex(partition), Offset(offset));
            starts.add(&ShareStart { topic_id, partition, start_offset });
        }

        let lowest = [0, 1, 2].map(|index| starts.lowest((topic_id, PartitionIndex(index))));
        assert_eq!(lowest, [5, 0, 0].map(|offset| Some(Offset(offset))));
        assert_eq!(starts.lowest((Uuid([2; 16]), PartitionIndex(0))), None);
    }
}
