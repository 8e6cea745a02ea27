//! Recognises the late duplicate of a protocol 1 marker.
//!
//! In protocol 1 a producer keeps its epoch between transactions. A WriteTxnMarkers request that
//! timed out and was retried can still arrive, and would then end the producer's next transaction in
//! one partition. So the coordinator numbers its markers, and the leader remembers the highest number
//! that it has acknowledged. That memory is lost with the leadership, and so a numbered marker is
//! valid only in the leader epoch for which it was sent.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{PartitionIndex, ProducerId, TopicId};

/// The most recent entries that are always kept. At most twice as many are in memory.
///
/// Not a `limit!`, which must be correct at every value: the duplicate of a forgotten marker is appended.
const ENTRIES_MAX: usize = 50_000;

pub(super) type ProducerPartition = (TopicId, PartitionIndex, ProducerId);

/// A marker's place among all markers of its producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MarkerNumber {
    pub(super) coordinator_epoch: i32,
    pub(super) sequence: i64,
}

/// The decision on a numbered marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// Append it, and then call [`AcknowledgedMarkers::finish`].
    Append,
    /// It or a later one of the same coordinator was acknowledged.
    Duplicate,
    /// Another marker of the producer is being written. Two at once could overtake each other.
    Busy,
}

#[derive(Debug, Default)]
pub(super) struct AcknowledgedMarkers {
    in_progress: BTreeSet<ProducerPartition>,
    recent: BTreeMap<ProducerPartition, MarkerNumber>,
    older: BTreeMap<ProducerPartition, MarkerNumber>,
}

impl AcknowledgedMarkers {
    /// The marker of an earlier coordinator is admitted, so that the partition fences it.
    pub(super) fn begin(&mut self, key: ProducerPartition, number: MarkerNumber) -> Admission {
        let last = self.recent.get(&key).or_else(|| self.older.get(&key));
        if last.is_some_and(|last| {
            last.coordinator_epoch == number.coordinator_epoch && last.sequence >= number.sequence
        }) {
            return Admission::Duplicate;
        }
        if self.in_progress.insert(key) { Admission::Append } else { Admission::Busy }
    }

    /// Ends an append, with the marker's number if it was acknowledged.
    pub(super) fn finish(&mut self, key: ProducerPartition, acknowledged: Option<MarkerNumber>) {
        self.in_progress.remove(&key);
        if let Some(number) = acknowledged {
            if self.recent.len() >= ENTRIES_MAX {
                self.older = std::mem::take(&mut self.recent);
            }
            self.recent.insert(key, number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(producer: usize) -> ProducerPartition {
        (TopicId::ZERO, PartitionIndex(0), ProducerId(producer.try_into().unwrap()))
    }

    fn number(coordinator_epoch: i32, sequence: i64) -> MarkerNumber {
        MarkerNumber { coordinator_epoch, sequence }
    }

    #[test]
    fn marker_is_appended_until_it_is_acknowledged() {
        let mut markers = AcknowledgedMarkers::default();
        assert_eq!(markers.begin(key(1), number(3, 7)), Admission::Append);
        assert_eq!(markers.begin(key(1), number(3, 7)), Admission::Busy);
        markers.finish(key(1), None);
        assert_eq!(markers.begin(key(1), number(3, 7)), Admission::Append);
        markers.finish(key(1), Some(number(3, 7)));
        assert_eq!(markers.begin(key(1), number(3, 7)), Admission::Duplicate);
        assert_eq!(markers.begin(key(1), number(3, 6)), Admission::Duplicate);
        assert_eq!(markers.begin(key(2), number(3, 6)), Admission::Append);
        assert_eq!(markers.begin(key(1), number(4, 0)), Admission::Append);
    }

    #[test]
    fn only_the_oldest_entries_are_forgotten() {
        let mut markers = AcknowledgedMarkers::default();
        for producer in 0..=2 * ENTRIES_MAX {
            markers.finish(key(producer), Some(number(0, 0)));
        }
        assert_eq!(markers.begin(key(ENTRIES_MAX), number(0, 0)), Admission::Duplicate);
        assert_eq!(markers.begin(key(ENTRIES_MAX - 1), number(0, 0)), Admission::Append);
    }
}
