//! A piece of the log, read for its keys and values.

use bytes::Bytes;
use protocol::{
    Offset,
    records::{Batch, BatchError, Batches, DECOMPRESSED_BYTES_MAX},
};

use super::{RawRecord, view::Stamp};

/// What a piece of the log says, and up to where it goes.
#[derive(Debug, Default, PartialEq)]
pub(super) struct LogChunk {
    pub(super) records: Vec<RawRecord>,
    /// Behind its last batch; none if there is no whole one.
    pub(super) end: Option<Stamp>,
}

impl LogChunk {
    /// Reads whole batches. Records before `from` are left out: a batch may begin earlier.
    pub(super) fn read(bytes: &Bytes, from: Offset) -> Result<Self, BatchError> {
        let mut piece = Self::default();
        for batch in Batches::new(bytes) {
            let (header, batch) = batch?;
            let (leader_epoch, offset) = (header.partition_leader_epoch, header.next_offset());
            piece.end = Some(Stamp { leader_epoch, offset });
            // Markers of transactions have keys that mean something else.
            if header.attributes.is_control() {
                continue;
            }
            // Coordinators write small ones. But whatever the log takes has to be read.
            let batch = Batch::decode(&bytes.slice_ref(batch), DECOMPRESSED_BYTES_MAX)?;
            for record in batch.owned_records() {
                let record = record?;
                if let Some(key) = record.key.filter(|_| record.offset >= from) {
                    piece.records.push((key, record.value));
                }
            }
        }
        Ok(piece)
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        LeaderEpoch, Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    /// A batch with one record for each key; without a value it deletes.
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
    fn a_piece_goes_from_an_offset_to_the_end_of_its_last_whole_batch() {
        let first = batch(5, false, &[("a", Some("1")), ("b", Some("2"))]);
        let second = batch(9, false, &[("a", None)]);
        let cut = batch(10, false, &[("c", Some("3"))]);
        let bytes = [&first[..], &second, &cut[..cut.len() - 1]].concat().into();
        let piece = LogChunk::read(&bytes, Offset(6)).unwrap();
        assert_eq!(piece.records, [raw("b", Some("2")), raw("a", None)]);
        let end = Stamp { leader_epoch: LeaderEpoch(3), offset: Offset(10) };
        assert_eq!(piece.end, Some(end));
        assert_eq!(LogChunk::read(&Bytes::new(), Offset(6)).unwrap(), LogChunk::default());
    }

    #[test]
    fn a_marker_says_nothing_of_groups() {
        let bytes = batch(0, true, &[("a", Some("1"))]);
        let piece = LogChunk::read(&bytes, Offset(0)).unwrap();
        assert!(piece.records.is_empty());
        assert_eq!(piece.end.unwrap().offset, Offset(1));
    }
}
