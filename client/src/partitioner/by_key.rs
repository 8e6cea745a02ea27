//! Kafka's default partitioner: hashing for keyed records, sticky partitioning for keyless ones.

use std::collections::BTreeMap;

use protocol::{PartitionIndex, TopicName, sync::Mutex};

use super::{PartitionContext, Partitioner, murmur2};

/// The partition of `key` in a topic with `partition_count` partitions.
///
/// ```
/// use client::{partitioner::partition_of, protocol::PartitionIndex};
///
/// assert_eq!(partition_of(b"truck-7", 1), PartitionIndex(0));
/// // Adding partitions moves keys.
/// assert_ne!(partition_of(b"truck-7", 10), partition_of(b"truck-7", 11));
/// ```
///
/// # Panics
/// If `partition_count` is 0.
#[must_use]
pub fn partition_of(key: &[u8], partition_count: usize) -> PartitionIndex {
    let count = u32::try_from(partition_count).expect("partitions are numbered by an i32");
    // Kafka drops the sign bit of the hash before it divides.
    let index = (murmur2(key) & 0x7fff_ffff) % count;
    PartitionIndex(i32::try_from(index).expect("below the number of partitions"))
}

/// Partitions by the murmur2 hash of the key. Keyless records stick to one partition for a batch's
/// worth of bytes, then move to a random one (KIP-480, KIP-794), which gives full batches and an
/// even spread.
///
/// Keyless records avoid leaderless partitions unless no partition has a leader.
#[derive(Debug, Default)]
pub struct ByKey {
    sticky_partitions: Mutex<BTreeMap<TopicName, StickyPartition>>,
}

/// A topic's current partition for keyless records, and the bytes sent to it so far.
#[derive(Clone, Copy, Debug)]
struct StickyPartition {
    partition: PartitionIndex,
    bytes: usize,
}

impl Partitioner for ByKey {
    fn partition(&self, context: &PartitionContext<'_>) -> Option<PartitionIndex> {
        let PartitionContext { record, topic, batch_bytes, .. } = *context;
        if let (Some(key), 1..) = (&record.key, topic.partitions.len()) {
            return Some(partition_of(key, topic.partitions.len()));
        }
        let bytes = record.size_in_bytes_max();
        let mut sticky_partitions = self.sticky_partitions.lock();
        if let Some(sticky) = sticky_partitions.get_mut(&topic.name)
            && sticky.bytes < batch_bytes
            && topic.leader(sticky.partition).is_some()
        {
            sticky.bytes += bytes;
            return Some(sticky.partition);
        }
        let partition = context.random_partition()?;
        sticky_partitions.insert(topic.name.clone(), StickyPartition { partition, bytes });
        Some(partition)
    }
}

impl PartitionContext<'_> {
    /// A random partition, preferring those with a leader.
    fn random_partition(&self) -> Option<PartitionIndex> {
        let partitions = &self.topic.partitions;
        let with_leader = partitions.iter().filter(|(_, partition)| partition.leader.is_some());
        let mut choices: Vec<_> = with_leader.map(|(index, _)| *index).collect();
        if choices.is_empty() {
            choices = partitions.keys().copied().collect();
        }
        let count = u64::try_from(choices.len()).expect("a length fits in a u64");
        let chosen = self.entropy.number().checked_rem(count)?;
        Some(choices[usize::try_from(chosen).expect("the index is less than the length")])
    }
}
