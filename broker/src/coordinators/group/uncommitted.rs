//! Offsets that were appended to the log and aren't in its view yet.

use std::collections::BTreeMap;

use protocol::{
    GroupId, Offset, TopicPartition,
    group_record::{GroupRecord, OffsetCommitValue},
};

/// Of each group and partition what was appended last; `None` = it was deleted.
type Latest = BTreeMap<TopicPartition, (Offset, Option<OffsetCommitValue>)>;

/// What lies over a view: commits on their way.
#[derive(Debug, Default)]
pub(super) struct Uncommitted {
    by_group: BTreeMap<GroupId, Latest>,
}

impl Uncommitted {
    /// Takes note of records that end there in the log.
    pub(super) fn appended(&mut self, records: &[GroupRecord], end: Offset) {
        for record in records {
            if let GroupRecord::OffsetCommit(key, value) = record {
                let partition =
                    TopicPartition { topic: key.topic.clone(), partition: key.partition };
                let of_group = self.by_group.entry(key.group.clone()).or_default();
                of_group.insert(partition, (end, value.clone()));
            }
        }
    }

    /// The view has everything up to there.
    pub(super) fn applied(&mut self, end: Offset) {
        self.by_group.retain(|_, latest| {
            latest.retain(|_, (appended, _)| *appended > end);
            !latest.is_empty()
        });
    }

    /// What lies over one offset, if anything does.
    pub(super) fn of_partition(
        &self,
        group: &GroupId,
        partition: &TopicPartition,
    ) -> Option<Option<&OffsetCommitValue>> {
        let (_, value) = self.by_group.get(group)?.get(partition)?;
        Some(value.as_ref())
    }

    /// What lies over a group's offsets.
    pub(super) fn of_group(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (&TopicPartition, Option<&OffsetCommitValue>)> {
        let latest = self.by_group.get(group).into_iter().flatten();
        latest.map(|(partition, (_, value))| (partition, value.as_ref()))
    }
}
