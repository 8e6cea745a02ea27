//! The coordinator's reads of group offsets: the offsets view, overlaid with the offsets that are
//! appended but not yet in the view.

use std::{cell::RefCell, collections::BTreeMap};

use coordinator::{CommittedOffsets, OffsetsPage};
use protocol::{GroupId, TopicPartition, group_record::OffsetCommitValue};

use super::{offsets_view::OffsetsView, uncommitted::Uncommitted};

/// The number of offsets in one page, which bounds how long a scan holds the shard's lock.
const PAGE: usize = 500;

/// All appended offsets, committed or not. A failed read from the view looks like a missing offset,
/// so results are valid only if [`AppendedOffsets::finish`] succeeds.
pub(crate) struct Appended<'a> {
    view: &'a OffsetsView,
    uncommitted: &'a Uncommitted,
    fault: RefCell<Option<store::Error>>,
}

impl<'a> Appended<'a> {
    pub(super) fn new(view: &'a OffsetsView, uncommitted: &'a Uncommitted) -> Self {
        Self { view, uncommitted, fault: RefCell::default() }
    }

    /// Returns the first error of any read from the view.
    pub(super) fn finish(self) -> Result<(), store::Error> {
        self.fault.into_inner().map_or(Ok(()), Err)
    }

    fn told<T>(&self, found: Result<T, store::Error>) -> Option<T> {
        found.map_err(|error| self.fault.borrow_mut().get_or_insert(error).clone()).ok()
    }
}

impl CommittedOffsets for Appended<'_> {
    fn of_group(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (TopicPartition, OffsetCommitValue)> {
        let committed = self.view.offsets_of(group).map_while(|found| self.told(found));
        let mut offsets: BTreeMap<_, _> = committed.collect();
        for (partition, value) in self.uncommitted.of_group(group) {
            match value {
                Some(value) => offsets.insert(partition.clone(), value.clone()),
                None => offsets.remove(partition),
            };
        }
        offsets.into_iter()
    }

    fn page_of_group(&self, group: &GroupId, after: Option<&TopicPartition>) -> OffsetsPage {
        let committed = self.view.offsets_after(group, after).map_while(|found| self.told(found));
        let mut offsets: Vec<_> = committed.take(PAGE).collect();
        let last = offsets.last().map(|(partition, _)| partition.clone());
        let next_after = last.filter(|_| offsets.len() == PAGE);
        offsets.retain(|(partition, _)| self.uncommitted.of_partition(group, partition).is_none());
        if next_after.is_none() {
            // Uncommitted offsets are few, so they are all added to the last page, unsorted.
            let uncommitted = self.uncommitted.of_group(group);
            let live = uncommitted.filter_map(|(at, value)| Some((at.clone(), value?.clone())));
            offsets.extend(live);
        }
        OffsetsPage { offsets, next_after }
    }

    fn contains(&self, group: &GroupId, partition: &TopicPartition) -> bool {
        match self.uncommitted.of_partition(group, partition) {
            Some(latest) => latest.is_some(),
            None => self.told(self.view.offset_of(group, partition)).flatten().is_some(),
        }
    }
}
