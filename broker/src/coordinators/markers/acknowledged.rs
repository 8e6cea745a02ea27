//! Recognises the late duplicate of a protocol 1 marker.
//!
//! In protocol 1 a producer keeps its epoch between transactions. A WriteTxnMarkers request that
//! timed out and was retried can still arrive, and would then end the producer's next transaction in
//! one partition. So the coordinator numbers its markers, and the leader remembers the highest number
//! that it has acknowledged. That memory is lost with the leadership, and so a numbered marker is
//! valid only in the leader epoch for which it was sent.
//!
//! The memory is bounded. A forgotten marker raises its coordinator's floor, and no number up to the
//! floor is appended. A coordinator that still waits retries with a new number, which a duplicate lacks.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use protocol::{PartitionIndex, ProducerId, TopicId, limit, sometimes, variation::Limit};

/// The most recent entries that are always kept. At most twice as many are in memory.
const ENTRIES_MAX: Limit = limit!(50_000, 1..=8);

pub(super) type ProducerPartition = (TopicId, PartitionIndex, ProducerId);

/// A partition of `__transaction_state`. If the topic is created again, its epochs restart under a new id.
pub(super) type CoordinatorPartition = (TopicId, PartitionIndex);

/// An attempt's place among all attempts of its coordinator partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MarkerNumber {
    pub(super) coordinator_epoch: i32,
    pub(super) sequence: i64,
}

/// One attempt to write a protocol 1 marker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) coordinator: CoordinatorPartition,
    pub(super) number: MarkerNumber,
}

/// The decision on a numbered marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// Append it, and then call [`AcknowledgedMarkers::finish`].
    Append,
    /// It or a later one of the same coordinator was acknowledged.
    Duplicate,
    /// It may be the duplicate of a forgotten marker. It may also be new, so it must not be acknowledged.
    Uncertain,
    /// Another marker of the producer is being written. Two at once could overtake each other.
    Busy,
}

#[derive(Debug, Default)]
pub(super) struct AcknowledgedMarkers {
    in_progress: BTreeSet<ProducerPartition>,
    recent: BTreeMap<ProducerPartition, Attempt>,
    older: BTreeMap<ProducerPartition, Attempt>,
    /// The highest forgotten number of each coordinator partition that existed at the last eviction.
    floors: BTreeMap<CoordinatorPartition, MarkerNumber>,
}

impl AcknowledgedMarkers {
    /// Above the floor, the marker of an earlier coordinator is admitted, so that the partition fences it.
    ///
    /// `exists` says whether the current metadata has a coordinator partition. No other has a floor.
    pub(super) fn begin(
        &mut self,
        key: ProducerPartition,
        Attempt { coordinator, number }: Attempt,
        exists: impl Fn(CoordinatorPartition) -> bool,
    ) -> Admission {
        let last = self.recent.get(&key).or_else(|| self.older.get(&key));
        if last.map(|last| last.number).is_some_and(|last| {
            last.coordinator_epoch == number.coordinator_epoch && last.sequence >= number.sequence
        }) {
            return Admission::Duplicate;
        }

        if !exists(coordinator) {
            return Admission::Uncertain;
        }
        if self.floors.get(&coordinator).is_some_and(|&floor| number <= floor) {
            sometimes!("a marker is not above its coordinator's floor");
            return Admission::Uncertain;
        }

        if self.in_progress.insert(key) { Admission::Append } else { Admission::Busy }
    }

    /// Ends an append, with the attempt if it was acknowledged.
    pub(super) fn finish(
        &mut self,
        key: ProducerPartition,
        acknowledged: Option<Attempt>,
        exists: impl Fn(CoordinatorPartition) -> bool,
    ) {
        self.in_progress.remove(&key);
        let Some(attempt) = acknowledged else { return };

        if self.recent.len() >= ENTRIES_MAX.get() {
            self.forget_older();
            self.floors.retain(|&coordinator, _| exists(coordinator));
        }
        self.recent.insert(key, attempt);
    }

    fn forget_older(&mut self) {
        let forgotten = mem::replace(&mut self.older, mem::take(&mut self.recent));
        for Attempt { coordinator, number } in forgotten.into_values() {
            let floor = self.floors.entry(coordinator).or_insert(number);
            *floor = number.max(*floor);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    const COORDINATOR: CoordinatorPartition = (Uuid([1; 16]), PartitionIndex(0));
    const OTHER_PARTITION: CoordinatorPartition = (Uuid([1; 16]), PartitionIndex(1));
    const RECREATED: CoordinatorPartition = (Uuid([2; 16]), PartitionIndex(0));

    fn key(producer: usize) -> ProducerPartition {
        (TopicId::ZERO, PartitionIndex(0), ProducerId(producer.try_into().unwrap()))
    }

    fn attempt(coordinator_epoch: i32, sequence: i64) -> Attempt {
        let number = MarkerNumber { coordinator_epoch, sequence };
        Attempt { coordinator: COORDINATOR, number }
    }

    fn all_exist(_: CoordinatorPartition) -> bool {
        true
    }

    /// Acknowledges markers of further producers, until all earlier entries are forgotten.
    fn evict(
        markers: &mut AcknowledgedMarkers,
        coordinator: CoordinatorPartition,
        exists: fn(CoordinatorPartition) -> bool,
    ) {
        let filler = Attempt { coordinator, ..attempt(0, 0) };
        for producer in 0..2 * ENTRIES_MAX.get() {
            markers.finish(key(100 + producer), Some(filler), exists);
        }
        assert!(markers.recent.len() + markers.older.len() <= 2 * ENTRIES_MAX.get());
    }

    #[test]
    fn marker_is_appended_until_it_is_acknowledged() {
        let mut markers = AcknowledgedMarkers::default();
        assert_eq!(markers.begin(key(1), attempt(3, 7), all_exist), Admission::Append);
        assert_eq!(markers.begin(key(1), attempt(3, 7), all_exist), Admission::Busy);
        markers.finish(key(1), None, all_exist);
        assert_eq!(markers.begin(key(1), attempt(3, 7), all_exist), Admission::Append);
        markers.finish(key(1), Some(attempt(3, 7)), all_exist);
        assert_eq!(markers.begin(key(1), attempt(3, 7), all_exist), Admission::Duplicate);
        assert_eq!(markers.begin(key(1), attempt(3, 6), all_exist), Admission::Duplicate);
        assert_eq!(markers.begin(key(2), attempt(3, 6), all_exist), Admission::Append);
        assert_eq!(markers.begin(key(1), attempt(4, 0), all_exist), Admission::Append);
    }

    #[test]
    fn duplicate_of_a_forgotten_marker_is_refused_and_a_retry_is_appended() {
        let mut markers = AcknowledgedMarkers::default();
        markers.finish(key(1), Some(attempt(3, 7)), all_exist);
        markers.finish(key(2), Some(attempt(2, 90)), all_exist);
        evict(&mut markers, COORDINATOR, all_exist);

        for (producer, late) in [(1, attempt(3, 7)), (1, attempt(3, 6)), (2, attempt(2, 90))] {
            assert_eq!(markers.begin(key(producer), late, all_exist), Admission::Uncertain);
        }

        // A retry, a later coordinator, and another partition's coordinator.
        let other = Attempt { coordinator: OTHER_PARTITION, ..attempt(0, 0) };
        for (producer, live) in [(1, attempt(3, 8)), (2, attempt(4, 0)), (3, other)] {
            assert_eq!(markers.begin(key(producer), live, all_exist), Admission::Append);
        }
    }

    #[test]
    fn deleted_coordinator_partition_loses_its_floor_and_is_refused() {
        let exists: fn(CoordinatorPartition) -> bool = |coordinator| coordinator == RECREATED;
        let mut markers = AcknowledgedMarkers::default();
        markers.finish(key(1), Some(attempt(3, 7)), all_exist);
        evict(&mut markers, RECREATED, exists);

        assert_eq!(markers.floors.keys().collect::<Vec<_>>(), [&RECREATED]);
        assert_eq!(markers.begin(key(1), attempt(3, 7), exists), Admission::Uncertain);
        let recreated = Attempt { coordinator: RECREATED, ..attempt(0, 1) };
        assert_eq!(markers.begin(key(2), recreated, exists), Admission::Append);
    }
}
