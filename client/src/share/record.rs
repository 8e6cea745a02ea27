//! Acquired records, and their extraction from the whole batches that a leader sends.

use std::{ops::Deref, sync::Arc};

use bytes::Bytes;
use protocol::{
    Offset, TopicId, TopicPartition,
    api::share_fetch::{ACKNOWLEDGE_GAP, ACKNOWLEDGE_RELEASE, AcquiredRecords},
    records::{BatchError, Batches},
};
use tokio::time::Instant;

use super::session::SessionId;
use crate::{
    consumer::{ConsumerRecord, decode_batch},
    error::Error,
};

/// A record that is locked for this consumer. It dereferences to its [`ConsumerRecord`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShareRecord {
    /// The record, with its topic, partition and offset.
    pub record: ConsumerRecord,
    /// The number of times that the group has acquired the record, including this one.
    pub delivery_count: i16,
    /// When the ShareFetch that acquired the record was sent. The lock began no earlier.
    pub fetch_sent_at: Instant,
    pub(super) topic_id: TopicId,
    pub(super) session: SessionId,
}

impl Deref for ShareRecord {
    type Target = ConsumerRecord;

    fn deref(&self) -> &ConsumerRecord {
        &self.record
    }
}

/// One partition's acquired offsets, divided into those with and without a record.
#[derive(Debug, Default)]
pub(super) struct Acquired {
    /// Each record with its delivery count.
    pub(super) records: Vec<(ConsumerRecord, i16)>,
    /// The first offset, last offset and acknowledge type of each range without a record.
    pub(super) unused: Vec<(Offset, Offset, i8)>,
    pub(super) error: Option<Error>,
}

impl Acquired {
    /// An offset is a gap only if the batches prove that it has no record. Offsets from a corrupt
    /// or missing batch on are released, because a gap would discard their records.
    pub(super) fn decode(
        of: &TopicPartition,
        batches: &Bytes,
        mut ranges: Vec<AcquiredRecords>,
        batch_bytes_max: usize,
    ) -> Self {
        ranges.retain(|range| (0..=range.last_offset.0).contains(&range.first_offset.0));
        ranges.sort_by_key(|range| range.first_offset);
        let (mut acquired, mut records) = (Self::default(), Vec::new());
        let mut decoded_to = Offset(0);
        let mut decode_batches = || -> Result<(), BatchError> {
            let mut batches_left = Batches::new(batches);
            while ranges.last().is_some_and(|last| decoded_to <= last.last_offset) {
                let Some((header, batch)) = batches_left.next().transpose()? else { break };
                let next = ranges.partition_point(|range| range.last_offset < header.base_offset);
                if ranges.get(next).is_some_and(|range| range.first_offset < header.next_offset()) {
                    let batch = batches.slice_ref(batch);
                    records.extend(decode_batch(of, header, &batch, batch_bytes_max)?);
                }
                decoded_to = header.next_offset();
            }
            Ok(())
        };
        acquired.error = decode_batches().err().map(|source| Error::Corrupt {
            partition: of.clone(),
            offset: decoded_to,
            source: Arc::new(source),
        });
        let mut records = records.into_iter().peekable();
        for AcquiredRecords { first_offset: mut next, last_offset, delivery_count } in ranges {
            while let Some(record) = records.next_if(|record| record.offset <= last_offset) {
                if record.offset >= next {
                    acquired.add_unused(next, record.offset.plus(-1), ACKNOWLEDGE_GAP);
                    next = record.offset.plus(1);
                    acquired.records.push((record, delivery_count));
                }
            }
            acquired.add_unused(next, last_offset.min(decoded_to.plus(-1)), ACKNOWLEDGE_GAP);
            acquired.add_unused(next.max(decoded_to), last_offset, ACKNOWLEDGE_RELEASE);
        }
        acquired
    }

    fn add_unused(&mut self, first: Offset, last: Offset, acknowledge_type: i8) {
        if first <= last {
            self.unused.push((first, last, acknowledge_type));
        }
    }
}
