//! Gap batches, with which a mirror covers the offsets that its source had deleted before it could copy them.
//!
//! A gap batch is an empty control batch outside any transaction, which no other writer produces and every
//! consumer skips. It replicates like any batch, so a mirror's leader moves its log end without a truncation.

use std::ops::Range;

use bytes::Bytes;

use crate::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp,
    records::{Attributes, BatchHeader, HEADER_SIZE, LOG_OVERHEAD, header::update_crc},
};

/// The most offsets in one gap batch. A segment's index can address two of them.
const OFFSETS_PER_BATCH_MAX: i32 = 1 << 30;

/// The gap batches that cover `offsets`: 61 bytes for every 2^30 offsets.
#[must_use]
pub fn gap_batches(offsets: Range<Offset>, leader_epoch: LeaderEpoch) -> Bytes {
    let (mut bytes, mut base_offset) = (Vec::new(), offsets.start);
    while base_offset < offsets.end {
        let left = i32::try_from(offsets.end.0 - base_offset.0).unwrap_or(i32::MAX);
        let header = BatchHeader {
            base_offset,
            batch_length: i32::try_from(HEADER_SIZE - LOG_OVERHEAD).expect("a header is small"),
            partition_leader_epoch: leader_epoch,
            crc: 0,
            attributes: Attributes::default().with_control(true),
            last_offset_delta: left.min(OFFSETS_PER_BATCH_MAX) - 1,
            base_timestamp: Timestamp::default(),
            max_timestamp: Timestamp::default(),
            producer_id: ProducerId::default(),
            producer_epoch: ProducerEpoch::default(),
            base_sequence: Sequence::default(),
            record_count: 0,
        };
        let position = bytes.len();
        header.write(&mut bytes);
        update_crc(&mut bytes[position..]);
        base_offset = header.next_offset();
    }
    bytes.into()
}

impl BatchHeader {
    /// Whether this is one of [`gap_batches`].
    #[must_use]
    pub fn is_gap(&self) -> bool {
        self.attributes.is_control() && !self.has_producer_id() && self.record_count == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{Batches, validate};

    #[test]
    fn gap_batches_are_valid_and_contiguous() {
        let end = Offset(5 + (3 << 30));
        let bytes = gap_batches(Offset(4)..end, LeaderEpoch(2));
        let mut next = Offset(4);
        for batch in Batches::new(&bytes) {
            let header = validate(batch.unwrap().1).unwrap();
            assert!(header.is_gap() && header.base_offset == next);
            next = header.next_offset();
        }
        assert_eq!((next, bytes.len()), (end, 4 * HEADER_SIZE));
        assert!(gap_batches(end..end, LeaderEpoch(2)).is_empty());
    }
}
