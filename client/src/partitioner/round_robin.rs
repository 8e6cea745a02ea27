//! The round-robin partitioner.

use std::{collections::BTreeMap, ops::Bound};

use protocol::{PartitionIndex, TopicName, sync::Mutex};

use super::{PartitionContext, Partitioner};

/// Sends each record to the next partition, ignoring its key. Skips leaderless partitions unless no
/// partition has a leader.
///
/// The spread is even, but batches fill slowly if there are many partitions.
#[derive(Debug, Default)]
pub struct RoundRobin {
    last: Mutex<BTreeMap<TopicName, PartitionIndex>>,
}

impl Partitioner for RoundRobin {
    fn partition(
        &self,
        PartitionContext { topic, .. }: &PartitionContext<'_>,
    ) -> Option<PartitionIndex> {
        let mut last = self.last.lock();
        let before = last.get(&topic.name).copied().unwrap_or(PartitionIndex(-1));
        let following = topic.partitions.range((Bound::Excluded(before), Bound::Unbounded));
        let rotation = || following.clone().chain(&topic.partitions);
        let with_leader = rotation().find(|(_, partition)| partition.leader.is_some());
        let next = *with_leader.or_else(|| rotation().next())?.0;
        last.insert(topic.name.clone(), next);
        Some(next)
    }
}
