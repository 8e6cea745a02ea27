//! Offsets that were appended to the log and aren't in its view yet.

use std::collections::BTreeMap;

use protocol::{
    GroupId, Offset, TopicPartition,
    group_record::{GroupRecord, OffsetCommitValue},
};

/// The latest write for each partition of a group: its end offset in the log, and its value (`None`
/// for a tombstone).
type LatestWrites = BTreeMap<TopicPartition, (Offset, Option<OffsetCommitValue>)>;

/// The overlay on the offsets view: offset commits that are still being replicated.
#[derive(Debug, Default)]
pub(super) struct UncommittedOffsets {
    by_group: BTreeMap<GroupId, LatestWrites>,
}

impl UncommittedOffsets {
    /// Adds the offset commits of a batch that ends at log offset `end`.
    pub(super) fn appended(&mut self, records: &[GroupRecord], end: Offset) {
        for record in records {
            if let GroupRecord::OffsetCommit(key, value) = record {
                let partition =
                    TopicPartition { topic: key.topic.clone(), partition: key.partition };
                let group_writes = self.by_group.entry(key.group.clone()).or_default();
                group_writes.insert(partition, (end, value.clone()));
            }
        }
    }

    /// Drops the entries that the view holds, now that it is applied up to `end`.
    pub(super) fn applied(&mut self, end: Offset) {
        self.by_group.retain(|_, latest| {
            latest.retain(|_, (appended, _)| *appended > end);
            !latest.is_empty()
        });
    }

    /// The overlay's entry for one partition, if any. `Some(None)` is a tombstone.
    pub(super) fn get(
        &self,
        group: &GroupId,
        partition: &TopicPartition,
    ) -> Option<Option<&OffsetCommitValue>> {
        let (_, value) = self.by_group.get(group)?.get(partition)?;
        Some(value.as_ref())
    }

    /// The overlay's entries for a group. A `None` value is a tombstone.
    pub(super) fn for_group(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (&TopicPartition, Option<&OffsetCommitValue>)> {
        let latest = self.by_group.get(group).into_iter().flatten();
        latest.map(|(partition, (_, value))| (partition, value.as_ref()))
    }
}
