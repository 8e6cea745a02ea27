//! Decodes a chunk of a coordinator's log into keys and values.

use bytes::Bytes;
use protocol::{
    Offset,
    records::{Batch, BatchError, Batches, DECOMPRESSED_BYTES_MAX},
};

use super::{RawRecord, view::Stamp};

/// The records of a chunk of the log, and the position at which it ends.
#[derive(Debug, Default, PartialEq)]
pub(super) struct LogChunk {
    pub(super) records: Vec<RawRecord>,
    /// The position after the last complete batch, or `None` if there is no complete batch.
    pub(super) end: Option<Stamp>,
}

impl LogChunk {
    /// Decodes the complete batches. Skips records before `from`, as the first batch may start
    /// earlier.
    pub(super) fn read(bytes: &Bytes, from: Offset) -> Result<Self, BatchError> {
        let mut chunk = Self::default();
        for batch in Batches::new(bytes) {
            let (header, batch) = batch?;
            let (leader_epoch, offset) = (header.partition_leader_epoch, header.next_offset());
            chunk.end = Some(Stamp { leader_epoch, offset });
            // The keys of control records (transaction markers) are not coordinator keys.
            if header.attributes.is_control() {
                continue;
            }
            // Coordinators write small batches, but any batch that the log accepts must be
            // readable.
            let batch = Batch::decode(&bytes.slice_ref(batch), DECOMPRESSED_BYTES_MAX)?;
            for record in batch.owned_records() {
                let record = record?;
                if let Some(key) = record.key.filter(|_| record.offset >= from) {
                    chunk.records.push((key, record.value));
                }
            }
        }
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        LeaderEpoch, Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    /// A batch with one record per key. A `None` value is a tombstone.
    fn batch(base_offset: i64, control: bool, records: &[(&str, Option<&str>)]) -> Bytes {
        let mut batch = BatchBuilder::new();
        for (key, value) in records {
            batch.append(Timestamp(1), Some(key.as_bytes()), value.map(str::as_bytes), &[]);
        }
        batch.finish(&BatchOptions {
            base_offset: Offset(base_offset),
            partition_leader_epoch: LeaderEpoch(3),
            control,
            ..BatchOptions::default()
        })
    }

    fn raw(key: &'static str, value: Option<&'static str>) -> RawRecord {
        (
            Bytes::from_static(key.as_bytes()),
            value.map(|value| Bytes::from_static(value.as_bytes())),
        )
    }

    #[test]
    fn chunk_spans_from_the_offset_to_the_last_complete_batch() {
        let first = batch(5, false, &[("a", Some("1")), ("b", Some("2"))]);
        let second = batch(9, false, &[("a", None)]);
        let partial = batch(10, false, &[("c", Some("3"))]);
        let bytes = [&first[..], &second, &partial[..partial.len() - 1]].concat().into();
        let chunk = LogChunk::read(&bytes, Offset(6)).unwrap();
        assert_eq!(chunk.records, [raw("b", Some("2")), raw("a", None)]);
        let end = Stamp { leader_epoch: LeaderEpoch(3), offset: Offset(10) };
        assert_eq!(chunk.end, Some(end));
        assert_eq!(LogChunk::read(&Bytes::new(), Offset(6)).unwrap(), LogChunk::default());
    }

    #[test]
    fn control_batch_advances_the_end_without_records() {
        let bytes = batch(0, true, &[("a", Some("1"))]);
        let chunk = LogChunk::read(&bytes, Offset(0)).unwrap();
        assert!(chunk.records.is_empty());
        assert_eq!(chunk.end.unwrap().offset, Offset(1));
    }
}
