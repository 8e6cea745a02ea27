//! Offsets that were appended to the log and aren't among its view's records yet: those that are
//! still being replicated, those that wait for the next write to the view, and those of open
//! transactions.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::{OffsetRecord, PendingOffsets, ResolvedOffset, parked_topic_id};
use protocol::{
    GroupId, Offset, ProducerId, TopicPartition, bug,
    group_record::{CoordinatorRecord, OffsetCommitValue},
};

/// The latest change for each partition of each group, with the end offset of its batch in the log.
type Changes<T> = BTreeMap<GroupId, BTreeMap<TopicPartition, (Offset, T)>>;

/// The overlay on the offsets view, which brings it to the end of the log.
#[derive(Debug, Default)]
pub(super) struct UncommittedOffsets {
    /// The offsets that took effect above the view. `None` is a tombstone.
    writes: Changes<Option<OffsetCommitValue>>,
    /// The offsets that are pending at the end of the log.
    pending: PendingOffsets,
    /// The partitions whose pending offset was resolved by a marker or tombstone above the view.
    resolved: Changes<()>,
}

impl UncommittedOffsets {
    /// The overlay on a view that holds the whole log, with these pending offsets.
    pub(super) fn new(pending: PendingOffsets) -> Self {
        Self { pending, ..Self::default() }
    }

    /// Adds the committed and parked offsets of a batch that ends at log offset `end`. `producer_id` is set if
    /// the batch is transactional.
    pub(super) fn appended(
        &mut self,
        records: &[CoordinatorRecord],
        producer_id: Option<ProducerId>,
        end: Offset,
    ) {
        // Only the order of batches matters, so their last offset stands for all of their records.
        let position = end.plus(-1);
        for record in records {
            let Some(OffsetRecord { group_id, partition, value }) = OffsetRecord::of(record) else {
                continue;
            };
            let group = &group_id;
            match (&value, producer_id) {
                (Some(value), Some(producer_id)) => {
                    self.pending.add(producer_id, group, &partition, value.clone(), position);
                    continue;
                }
                (Some(_), None) => self.pending.overwrite(group, &partition, position),
                (None, _) => {
                    if self.pending.delete(group, &partition) {
                        insert(&mut self.resolved, group, partition.clone(), end, ());
                    }
                }
            }
            insert(&mut self.writes, group, partition, end, value);
        }
    }

    /// Resolves a producer's pending offsets, after a marker that ends at log offset `end`.
    pub(super) fn marker_appended(
        &mut self,
        producer_id: ProducerId,
        committed: bool,
        end: Offset,
    ) {
        for resolved in self.pending.end_transaction(producer_id, committed) {
            let ResolvedOffset { group_id, partition, value } = resolved;
            if value.is_some() {
                insert(&mut self.writes, &group_id, partition.clone(), end, value);
            }
            insert(&mut self.resolved, &group_id, partition, end, ());
        }
    }

    /// Drops the entries that the view holds, now that it is applied up to `end`.
    pub(super) fn applied(&mut self, end: Offset) {
        retain_above(&mut self.writes, end);
        retain_above(&mut self.resolved, end);
    }

    /// The overlay's entry for one partition, if any. `Some(None)` is a tombstone.
    pub(super) fn get(
        &self,
        group: &GroupId,
        partition: &TopicPartition,
    ) -> Option<Option<&OffsetCommitValue>> {
        let (_, value) = self.writes.get(group)?.get(partition)?;
        Some(value.as_ref())
    }

    /// The overlay's entries for a group, with the parked ones. A `None` value is a tombstone.
    pub(super) fn for_group(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (&TopicPartition, Option<&OffsetCommitValue>)> {
        let latest = self.writes.get(group).into_iter().flatten();
        latest.map(|(partition, (_, value))| (partition, value.as_ref()))
    }

    pub(super) fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    /// The partitions for which a transaction may yet change the group's offset in the view.
    pub(super) fn unstable_partitions(&self, group: &GroupId) -> BTreeSet<TopicPartition> {
        if bug!(OffsetFetchIgnoresPendingOffsets) {
            return BTreeSet::new();
        }
        let resolved = self.resolved.get(group).into_iter().flat_map(BTreeMap::keys);
        let unstable = self.pending.partitions(group).chain(resolved);
        unstable.filter(|at| parked_topic_id(&at.topic).is_none()).cloned().collect()
    }
}

fn insert<T>(
    changes: &mut Changes<T>,
    group: &GroupId,
    partition: TopicPartition,
    end: Offset,
    change: T,
) {
    changes.entry(group.clone()).or_default().insert(partition, (end, change));
}

fn retain_above<T>(changes: &mut Changes<T>, end: Offset) {
    changes.retain(|_, latest| {
        latest.retain(|_, (appended, _)| *appended > end);
        !latest.is_empty()
    });
}
