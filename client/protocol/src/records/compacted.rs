//! In-memory compaction of a batch: removes records, and preserves offsets, producer fields and
//! codec.

use bytes::Bytes;

use crate::{
    Timestamp,
    records::{
        Batch, BatchHeader, Compression, RecordRef, builder::length, compress, rewrite::assemble,
    },
};

impl Batch {
    /// This batch with only the `retained` records, which must be in order. With none, only the
    /// header remains, which still records the offset range and the producer's sequence.
    ///
    /// A delete horizon is stored as the base timestamp (KIP-534).
    ///
    /// # Panics
    /// If the re-encoded batch exceeds 2 GiB. It is at most slightly larger than the original.
    #[must_use]
    pub fn compacted(
        &self,
        retained: &[RecordRef<'_>],
        delete_horizon: Option<Timestamp>,
    ) -> Bytes {
        let header = self.header();
        let timestamp = |record: &RecordRef<'_>| header.timestamp(record.timestamp_delta);
        let delete_horizon = delete_horizon.filter(|_| !retained.is_empty());
        let first = retained.first().map(timestamp);
        let base_timestamp = delete_horizon.or(first).unwrap_or_default();
        let max_timestamp = retained.iter().map(timestamp).max().unwrap_or(header.max_timestamp);

        let mut records = Vec::with_capacity(self.bytes().len());
        for record in retained {
            record.put(timestamp(record).0.wrapping_sub(base_timestamp.0), &mut records);
        }
        let codec = match retained {
            [] => Compression::None,
            _ => header.attributes.compression().expect("the codec was validated by decompression"),
        };
        if codec != Compression::None {
            records = compress(codec, None, &records);
        }

        let header = BatchHeader {
            attributes: header
                .attributes
                .with_compression(codec)
                .with_delete_horizon(delete_horizon.is_some()),
            base_timestamp,
            max_timestamp,
            record_count: length(retained.len()),
            ..*header
        };
        Bytes::from(assemble(&header, &records))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence,
        records::{BatchBuilder, BatchOptions, HEADER_SIZE, Record},
    };

    fn batch(compression: Compression, log_append_time: Option<Timestamp>) -> Batch {
        let mut builder = BatchBuilder::new();
        for at in 0..5 {
            let headers = [("h".to_owned(), None), ("i".to_owned(), Some(Bytes::from("j")))];
            builder.append(Timestamp(100 + at), Some(b"key"), Some(b"value"), &headers);
        }
        let bytes = builder.finish(&BatchOptions {
            compression,
            log_append_time,
            base_offset: Offset(10),
            partition_leader_epoch: LeaderEpoch(4),
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(1),
            base_sequence: Sequence(30),
            ..BatchOptions::default()
        });
        Batch::decode(&bytes, 1 << 20).unwrap()
    }

    fn records(batch: &Batch) -> Vec<Record> {
        batch.owned_records().map(Result::unwrap).collect()
    }

    #[test]
    fn compaction_preserves_retained_records_and_header() {
        for compression in Compression::ALL {
            for log_append_time in [None, Some(Timestamp(500))] {
                for delete_horizon in [None, Some(Timestamp(1_000_000))] {
                    let batch = batch(compression, log_append_time);
                    let all: Vec<_> = batch.records().map(Result::unwrap).collect();
                    let compacted = batch.compacted(&[all[1], all[3]], delete_horizon);
                    let compacted = Batch::decode(&compacted, 1 << 20).unwrap();

                    let expected = [records(&batch)[1].clone(), records(&batch)[3].clone()];
                    assert_eq!(records(&compacted), expected);
                    let (before, after) = (batch.header(), compacted.header());
                    assert_eq!(after.delete_horizon(), delete_horizon);
                    assert_eq!(after.max_timestamp, log_append_time.unwrap_or(Timestamp(103)));
                    assert_eq!(after.attributes.compression(), Ok(compression));
                    assert_eq!(after.base_offset, before.base_offset);
                    assert_eq!(after.last_offset(), before.last_offset());
                    assert_eq!(after.last_sequence(), before.last_sequence());
                    assert_eq!(after.partition_leader_epoch, before.partition_leader_epoch);
                }
            }
        }
    }

    #[test]
    fn emptied_batch_is_only_a_header() {
        let batch = batch(Compression::Zstd, None);
        let compacted = batch.compacted(&[], Some(Timestamp(9)));
        assert_eq!(compacted.len(), HEADER_SIZE);
        let compacted = Batch::decode(&compacted, 0).unwrap();
        assert_eq!(compacted.records().count(), 0);
        let header = compacted.header();
        assert_eq!(header.delete_horizon(), None);
        assert_eq!((header.base_timestamp, header.max_timestamp), (Timestamp(-1), Timestamp(104)));
        assert_eq!((header.last_offset(), header.last_sequence()), (Offset(14), Sequence(34)));
        assert_eq!(
            compacted.compacted(&[], None),
            batch.compacted(&[], None),
            "compaction is idempotent"
        );
    }
}
