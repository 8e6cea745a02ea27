//! What groups have committed, as their coordinator sees it: the view, and over it what isn't in
//! there yet.

use std::{cell::RefCell, collections::BTreeMap};

use coordinator::{CommittedOffsets, OffsetsPage};
use protocol::{GroupId, TopicPartition, group_record::OffsetCommitValue};

use super::{offsets_view::OffsetsView, uncommitted::Uncommitted};

/// How many offsets of a group are looked at before others have their turn.
const PAGE: usize = 500;

/// Everything that was appended. What it tells is worth nothing if the view failed meanwhile: ask
/// [`Appended::finish`].
pub(crate) struct Appended<'a> {
    view: &'a OffsetsView,
    uncommitted: &'a Uncommitted,
    fault: RefCell<Option<store::Error>>,
}

impl<'a> Appended<'a> {
    pub(super) fn new(view: &'a OffsetsView, uncommitted: &'a Uncommitted) -> Self {
        Self { view, uncommitted, fault: RefCell::default() }
    }

    /// Whether all that was told is true.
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
            // These are in no order, and few.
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
