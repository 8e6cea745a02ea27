//! Offsets that were committed in transactions that are still open (KIP-447).
//!
//! Compaction keeps the last record of a key, wherever the commit marker is. So a pending offset
//! takes effect only if its record is later in the log than that of the offset in effect.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    GroupId, Offset, PartitionIndex, ProducerId, TopicName, TopicPartition, bug,
    group_record::OffsetCommitValue,
};

/// The pending offsets of all groups, by producer.
#[derive(Clone, Debug, Default)]
pub struct PendingOffsets {
    by_group: BTreeMap<GroupId, BTreeMap<TopicPartition, PendingPartition>>,
    by_producer: BTreeMap<ProducerId, BTreeSet<(GroupId, TopicPartition)>>,
}

/// The pending offsets of one group for one partition.
#[derive(Clone, Debug, Default)]
struct PendingPartition {
    /// Each producer's latest value, with the position of its record in the log.
    values: BTreeMap<ProducerId, (Offset, OffsetCommitValue)>,
    /// The position of the latest record that took effect while an offset was pending.
    overwritten_at: Option<Offset>,
}

/// A pending offset whose transaction has ended.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolvedOffset {
    /// The group that it was committed for.
    pub group_id: GroupId,
    /// The partition that it was committed for.
    pub partition: TopicPartition,
    /// The group's new offset, or `None` if the old one stays.
    pub value: Option<OffsetCommitValue>,
}

impl PendingOffsets {
    /// Whether a commit marker applies the pending offset whose record is at `position`.
    #[must_use]
    pub fn takes_effect(position: Offset, overwritten_at: Option<Offset>) -> bool {
        Some(position) > overwritten_at || bug!(PendingOffsetOverwritesLaterCommit)
    }

    /// Adds a transactional commit whose record is at `position` in the log.
    pub fn add(
        &mut self,
        producer_id: ProducerId,
        group_id: &GroupId,
        partition: &TopicPartition,
        value: OffsetCommitValue,
        position: Offset,
    ) {
        let partitions = self.by_group.entry(group_id.clone()).or_default();
        let pending = partitions.entry(partition.clone()).or_default();
        pending.values.insert(producer_id, (position, value));
        let key = (group_id.clone(), partition.clone());
        self.by_producer.entry(producer_id).or_default().insert(key);
    }

    /// Notes a plain commit. As in Kafka, earlier offsets stay pending, but will have no effect.
    pub fn overwrite(&mut self, group_id: &GroupId, partition: &TopicPartition, position: Offset) {
        let partitions = self.by_group.get_mut(group_id);
        if let Some(pending) = partitions.and_then(|partitions| partitions.get_mut(partition)) {
            pending.overwritten_at = Some(position);
        }
    }

    /// Applies a tombstone, which deletes the partition's pending offsets. Returns whether it had
    /// any.
    pub fn delete(&mut self, group_id: &GroupId, partition: &TopicPartition) -> bool {
        let Some(pending) = self.remove(group_id, partition) else { return false };
        let key = (group_id.clone(), partition.clone());
        for producer_id in pending.values.keys() {
            let keys = self.by_producer.get_mut(producer_id).expect("both maps have the offset");
            keys.remove(&key);
            if keys.is_empty() {
                self.by_producer.remove(producer_id);
            }
        }
        true
    }

    /// Applies a marker. Returns the offsets that the producer had pending.
    pub fn end_transaction(
        &mut self,
        producer_id: ProducerId,
        committed: bool,
    ) -> Vec<ResolvedOffset> {
        let keys = self.by_producer.remove(&producer_id).unwrap_or_default();
        let resolve = |(group_id, partition): (GroupId, TopicPartition)| {
            let partitions = self.by_group.get_mut(&group_id);
            let pending = partitions.and_then(|partitions| partitions.get_mut(&partition));
            let pending = pending.expect("both maps have the offset");
            let (position, value) =
                pending.values.remove(&producer_id).expect("both maps have the offset");
            let takes_effect = committed && Self::takes_effect(position, pending.overwritten_at);
            if takes_effect {
                pending.overwritten_at = Some(position);
            }
            if pending.values.is_empty() {
                self.remove(&group_id, &partition);
            }
            ResolvedOffset { group_id, partition, value: takes_effect.then_some(value) }
        };
        keys.into_iter().map(resolve).collect()
    }

    /// The partitions for which a group has pending offsets.
    pub fn partitions(&self, group_id: &GroupId) -> impl Iterator<Item = &TopicPartition> {
        self.by_group.get(group_id).into_iter().flat_map(BTreeMap::keys)
    }

    /// The partitions of one topic for which a group has pending offsets.
    pub(crate) fn topic_partitions(
        &self,
        group_id: &GroupId,
        name: &TopicName,
    ) -> impl Iterator<Item = &TopicPartition> {
        let at = |index| TopicPartition { topic: name.clone(), partition: PartitionIndex(index) };
        let range = self.by_group.get(group_id).map(|all| all.range(at(i32::MIN)..=at(i32::MAX)));
        range.into_iter().flatten().map(|(partition, _)| partition)
    }

    /// The groups that have pending offsets.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &GroupId> {
        self.by_group.keys()
    }

    pub(crate) fn contains(&self, group_id: &GroupId, partition: &TopicPartition) -> bool {
        self.get(group_id, partition).is_some()
    }

    /// The partition's pending offsets that may still take effect, in the order of the log.
    pub(crate) fn candidates<'a>(
        &'a self,
        group_id: &GroupId,
        partition: &TopicPartition,
    ) -> impl Iterator<Item = (ProducerId, &'a OffsetCommitValue)> + use<'a> {
        let mut by_position = BTreeMap::new();
        if let Some(pending) = self.get(group_id, partition) {
            for (&producer_id, (position, value)) in &pending.values {
                if Self::takes_effect(*position, pending.overwritten_at) {
                    by_position.insert(*position, (producer_id, value));
                }
            }
        }
        by_position.into_values()
    }

    fn get(&self, group_id: &GroupId, partition: &TopicPartition) -> Option<&PendingPartition> {
        self.by_group.get(group_id)?.get(partition)
    }

    fn remove(
        &mut self,
        group_id: &GroupId,
        partition: &TopicPartition,
    ) -> Option<PendingPartition> {
        let partitions = self.by_group.get_mut(group_id)?;
        let removed = partitions.remove(partition);
        if partitions.is_empty() {
            self.by_group.remove(group_id);
        }
        removed
    }
}
