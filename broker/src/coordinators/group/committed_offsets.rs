//! The coordinator's reads of group offsets: the offsets view, overlaid with the offsets that are
//! appended but not yet in the view.

use std::{cell::RefCell, collections::BTreeMap};

use coordinator::{CommittedOffsets, OffsetsPage, PendingOffsets, parked_topic_id};
use protocol::{
    GroupId, PartitionIndex, TopicName, TopicPartition, group_record::OffsetCommitValue, limit,
    variation::Limit,
};

use super::{offsets_view::OffsetsView, uncommitted::UncommittedOffsets};

/// The number of offsets in one page, which bounds how long a scan holds the shard's lock.
const PAGE_SIZE: Limit = limit!(500, 1..=4);

/// All appended offsets, committed or not. A failed read from the view looks like a missing offset,
/// so results are valid only if [`AppendedOffsets::finish`] succeeds.
pub(crate) struct AppendedOffsets<'a> {
    view: &'a OffsetsView,
    uncommitted: &'a UncommittedOffsets,
    first_error: RefCell<Option<store::Error>>,
}

impl<'a> AppendedOffsets<'a> {
    pub(super) fn new(view: &'a OffsetsView, uncommitted: &'a UncommittedOffsets) -> Self {
        Self { view, uncommitted, first_error: RefCell::default() }
    }

    /// Returns the first error of any read from the view.
    pub(super) fn finish(self) -> Result<(), store::Error> {
        self.first_error.into_inner().map_or(Ok(()), Err)
    }

    /// The overlay's entries for a group, except the parked ones.
    fn uncommitted_commits(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (&TopicPartition, Option<&OffsetCommitValue>)> {
        self.uncommitted.for_group(group).filter(|(at, _)| parked_topic_id(&at.topic).is_none())
    }

    fn ok_or_record<T>(&self, result: Result<T, store::Error>) -> Option<T> {
        result.map_err(|error| self.first_error.borrow_mut().get_or_insert(error).clone()).ok()
    }
}

impl CommittedOffsets for AppendedOffsets<'_> {
    fn group_offsets(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (TopicPartition, OffsetCommitValue)> {
        let committed = self.view.offsets(group).map_while(|result| self.ok_or_record(result));
        let mut offsets: BTreeMap<_, _> = committed.collect();
        for (partition, value) in self.uncommitted_commits(group) {
            match value {
                Some(value) => offsets.insert(partition.clone(), value.clone()),
                None => offsets.remove(partition),
            };
        }
        offsets.into_iter()
    }

    fn group_offsets_page(&self, group: &GroupId, after: Option<&TopicPartition>) -> OffsetsPage {
        let committed =
            self.view.offsets_after(group, after).map_while(|result| self.ok_or_record(result));
        let mut offsets: Vec<_> = committed.take(PAGE_SIZE.get()).collect();
        let last = offsets.last().map(|(partition, _)| partition.clone());
        let next_after = last.filter(|_| offsets.len() == PAGE_SIZE.get());
        offsets.retain(|(partition, _)| self.uncommitted.get(group, partition).is_none());
        if next_after.is_none() {
            // The overlay's offsets are few, so they are all added to the last page, unsorted.
            let uncommitted = self.uncommitted_commits(group);
            let live = uncommitted
                .filter_map(|(partition, value)| Some((partition.clone(), value?.clone())));
            offsets.extend(live);
        }
        OffsetsPage { offsets, next_after }
    }

    fn topic_offsets(
        &self,
        group: &GroupId,
        name: &TopicName,
    ) -> impl Iterator<Item = (PartitionIndex, OffsetCommitValue)> {
        let stored = self.view.topic_offsets(group, name);
        let mut offsets: BTreeMap<_, _> =
            stored.map_while(|result| self.ok_or_record(result)).collect();

        for (at, value) in self.uncommitted.for_group(group).filter(|(at, _)| at.topic == *name) {
            match value {
                Some(value) => offsets.insert(at.partition, value.clone()),
                None => offsets.remove(&at.partition),
            };
        }
        offsets.into_iter()
    }

    fn get(&self, group: &GroupId, partition: &TopicPartition) -> Option<OffsetCommitValue> {
        match self.uncommitted.get(group, partition) {
            Some(latest) => latest.cloned(),
            None => self.ok_or_record(self.view.offset(group, partition)).flatten(),
        }
    }

    fn pending(&self) -> &PendingOffsets {
        self.uncommitted.pending()
    }
}
