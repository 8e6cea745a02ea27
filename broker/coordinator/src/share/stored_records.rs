//! The durable part of the records' states, and its form in requests and in the log.

use std::ops::Range;

use protocol::{
    Offset,
    api::read_share_group_state::{
        DELIVERY_STATE_ACKNOWLEDGED, DELIVERY_STATE_ARCHIVED, DELIVERY_STATE_ARCHIVING,
        DELIVERY_STATE_AVAILABLE, StateBatch,
    },
    share_record::ShareSnapshotValue,
};

use super::range_map::{RangeMap, len};

/// A record only ever moves up in this order. Merging by the maximum therefore makes late and
/// repeated writes harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StoredRecord {
    Available {
        deliveries: i16,
    },
    Archiving {
        deliveries: i16,
    },
    /// Kafka's Acknowledged and Archived. As one state, they form one range behind an unfinished
    /// record, however they alternate.
    Finished,
}

/// The state of an offset that no batch covers.
const NEVER_DELIVERED: StoredRecord = StoredRecord::Available { deliveries: 0 };

/// The records from the start offset on.
#[derive(Debug)]
pub(super) struct StoredRecords(pub(super) RangeMap<StoredRecord>);

impl StoredRecords {
    pub(super) fn new(start_offset: Offset, batches: &[StateBatch]) -> Self {
        let mut records = Self(RangeMap::empty_at(start_offset));
        records.merge(start_offset, batches);
        records
    }

    pub(super) fn merge(&mut self, start_offset: Offset, batches: &[StateBatch]) {
        self.0.remove_before(start_offset);
        for batch in batches {
            let deliveries = batch.delivery_count;
            let record = match batch.delivery_state {
                DELIVERY_STATE_ACKNOWLEDGED | DELIVERY_STATE_ARCHIVED => StoredRecord::Finished,
                DELIVERY_STATE_ARCHIVING => StoredRecord::Archiving { deliveries },
                _ => StoredRecord::Available { deliveries },
            };
            let end = Offset(batch.last_offset.0.saturating_add(1));
            self.0.extend_to(end, NEVER_DELIVERED);
            self.0.update(batch.first_offset..end, |old| (record > *old).then_some(record));
        }
        self.0.remove_first_if(&StoredRecord::Finished);
    }

    pub(super) fn store_in(&self, value: &mut ShareSnapshotValue) {
        value.start_offset = self.0.start();
        value.delivery_complete_count = self.delivery_complete_count();
        value.state_batches = self.to_batches();
    }

    /// The number of finished offsets above the start offset (KIP-1226).
    fn delivery_complete_count(&self) -> i32 {
        let finished = self.0.iter().filter(|(_, record)| **record == StoredRecord::Finished);
        let count = finished.fold(0_i64, |count, (range, _)| count.saturating_add(len(&range)));
        i32::try_from(count).unwrap_or(i32::MAX)
    }

    pub(super) fn to_batches(&self) -> Vec<StateBatch> {
        self.0.iter().filter_map(|(range, record)| to_batch(&range, *record)).collect()
    }
}

/// The batches that turn `before` into `after` when they are merged. Both are in offset order.
pub fn changed_batches(before: &[StateBatch], after: &[StateBatch]) -> Vec<StateBatch> {
    let is_known = |batch: &StateBatch| {
        before
            .binary_search_by_key(&batch.first_offset, |it| it.first_offset)
            .is_ok_and(|index| before[index] == *batch)
    };
    after.iter().filter(|batch| !is_known(batch)).cloned().collect()
}

/// The number of records that wait for their dead letters.
pub fn pending_dead_letters(batches: &[StateBatch]) -> i64 {
    let archiving = batches.iter().filter(|it| it.delivery_state == DELIVERY_STATE_ARCHIVING);
    archiving
        .map(|it| len(&(it.first_offset..it.last_offset)).saturating_add(1))
        .fold(0, i64::saturating_add)
}

fn to_batch(range: &Range<Offset>, record: StoredRecord) -> Option<StateBatch> {
    let (delivery_state, delivery_count) = match record {
        NEVER_DELIVERED => return None,
        StoredRecord::Available { deliveries } => (DELIVERY_STATE_AVAILABLE, deliveries),
        StoredRecord::Archiving { deliveries } => (DELIVERY_STATE_ARCHIVING, deliveries),
        StoredRecord::Finished => (DELIVERY_STATE_ARCHIVED, 0),
    };
    let (first_offset, last_offset) = (range.start, range.end.plus(-1));
    Some(StateBatch { first_offset, last_offset, delivery_state, delivery_count })
}
