//! Read access to committed offsets, which the caller stores.

use protocol::{
    GroupId, PartitionIndex, TopicName, TopicPartition,
    group_record::{CoordinatorRecord, OffsetCommitValue},
};

use crate::{OffsetRecord, PendingOffsets, parked_topic_id};

/// The groups' offsets as of the log end, including records above the high watermark.
pub trait CommittedOffsets {
    /// All offsets of a group, in any order, except the parked ones.
    fn group_offsets(
        &self,
        group_id: &GroupId,
    ) -> impl Iterator<Item = (TopicPartition, OffsetCommitValue)>;

    /// One page of a group's offsets in a stable order, starting after `after`. A group may have a
    /// million offsets; the default implementation returns them all as one page.
    fn group_offsets_page(
        &self,
        group_id: &GroupId,
        after: Option<&TopicPartition>,
    ) -> OffsetsPage {
        assert!(after.is_none(), "the default implementation has one page");
        OffsetsPage { offsets: self.group_offsets(group_id).collect(), next_after: None }
    }

    /// A group's offsets under one name, which may be that of parked offsets. The default
    /// implementation is for a cluster without a trash.
    fn topic_offsets(
        &self,
        group_id: &GroupId,
        name: &TopicName,
    ) -> impl Iterator<Item = (PartitionIndex, OffsetCommitValue)> {
        let of_topic = self.group_offsets(group_id).filter(move |(at, _)| at.topic == *name);
        of_topic.map(|(at, value)| (at.partition, value))
    }

    /// A group's committed or parked offset for a partition.
    fn get(&self, group_id: &GroupId, partition: &TopicPartition) -> Option<OffsetCommitValue>;

    /// Whether a group has a committed offset for a partition.
    fn contains(&self, group_id: &GroupId, partition: &TopicPartition) -> bool {
        self.get(group_id, partition).is_some()
    }

    /// The offsets of open transactions, which the other methods leave out.
    fn pending(&self) -> &PendingOffsets;
}

/// One page of a group's offsets.
#[derive(Clone, Debug, Default)]
pub struct OffsetsPage {
    /// The offsets.
    pub offsets: Vec<(TopicPartition, OffsetCommitValue)>,
    /// The next page starts after this partition. `None` on the last page.
    pub next_after: Option<TopicPartition>,
}

/// The partitions for which a group has a pending offset, but no committed one, except
/// those of deleted topics.
pub(crate) fn only_pending<'a>(
    offsets: &'a impl CommittedOffsets,
    group_id: &'a GroupId,
) -> impl Iterator<Item = &'a TopicPartition> {
    offsets
        .pending()
        .partitions(group_id)
        .filter(|partition| parked_topic_id(&partition.topic).is_none())
        .filter(|partition| !offsets.contains(group_id, partition))
}

/// The record that deletes an offset, and any that are pending for the partition.
pub(crate) fn tombstone(group_id: &GroupId, partition: TopicPartition) -> CoordinatorRecord {
    OffsetRecord { group_id: group_id.clone(), partition, value: None }.into()
}
