//! Decodes a chunk of a coordinator's log into records and transaction markers.

use bytes::Bytes;
use protocol::{
    Offset, ProducerId,
    records::{Batch, BatchError, Batches, ControlRecord, DECOMPRESSED_BYTES_MAX},
};

use super::view::Stamp;

/// An entry of a coordinator's log.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LogEntry {
    Record {
        key: Bytes,
        /// `None` for a tombstone.
        value: Option<Bytes>,
        offset: Offset,
        /// The producer whose transaction holds the record, if the batch is transactional.
        producer_id: Option<ProducerId>,
    },
    /// The end of a producer's transaction.
    Marker { producer_id: ProducerId, committed: bool },
}

/// The entries of a chunk of the log, and the position at which it ends.
#[derive(Debug, Default, PartialEq)]
pub(in crate::coordinators) struct LogChunk {
    pub(in crate::coordinators) entries: Vec<LogEntry>,
    /// The position after the last complete batch, or `None` if there is no complete batch.
    pub(in crate::coordinators) end: Option<Stamp>,
}

impl LogChunk {
    /// Decodes the complete batches. Skips records before `from`, as the first batch may start
    /// earlier.
    pub(in crate::coordinators) fn read(bytes: &Bytes, from: Offset) -> Result<Self, BatchError> {
        let mut chunk = Self::default();
        for batch in Batches::new(bytes) {
            let (header, batch) = batch?;
            let (leader_epoch, offset) = (header.partition_leader_epoch, header.next_offset());
            chunk.end = Some(Stamp { leader_epoch, offset });
            // Coordinators write small batches, but any batch that the log accepts must be
            // readable.
            let batch = Batch::decode(&bytes.slice_ref(batch), DECOMPRESSED_BYTES_MAX)?;
            if header.attributes.is_control() {
                let committed = match ControlRecord::from_batch(&batch)? {
                    Some(ControlRecord::EndTransaction(marker)) => marker.committed,
                    // Compaction empties a marker only once no record of its transaction is in
                    // effect. A view that lagged behind may still hold some of them.
                    None => false,
                    Some(_) => continue,
                };
                chunk.entries.push(LogEntry::Marker { producer_id: header.producer_id, committed });
                continue;
            }
            let producer_id = header.attributes.is_transactional().then_some(header.producer_id);
            for record in batch.owned_records() {
                let record = record?;
                let (value, offset) = (record.value, record.offset);
                if let Some(key) = record.key.filter(|_| offset >= from) {
                    chunk.entries.push(LogEntry::Record { key, value, offset, producer_id });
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
        records::{BatchBuilder, BatchOptions, EndTransactionMarker},
    };

    use super::*;

    fn options(base_offset: i64, producer_id: Option<ProducerId>) -> BatchOptions {
        BatchOptions {
            base_offset: Offset(base_offset),
            partition_leader_epoch: LeaderEpoch(3),
            producer_id: producer_id.unwrap_or(ProducerId(-1)),
            transactional: producer_id.is_some(),
            ..BatchOptions::default()
        }
    }

    /// A batch with one record per key. A `None` value is a tombstone.
    fn batch(options: BatchOptions, records: &[(&str, Option<&str>)]) -> Bytes {
        let mut batch = BatchBuilder::new();
        for (key, value) in records {
            batch.append(Timestamp(1), Some(key.as_bytes()), value.map(str::as_bytes), &[]);
        }
        batch.finish(&options)
    }

    fn record(
        offset: i64,
        key: &'static str,
        value: Option<&'static str>,
        producer_id: Option<ProducerId>,
    ) -> LogEntry {
        let (key, value) = (key.into(), value.map(Bytes::from));
        LogEntry::Record { key, value, offset: Offset(offset), producer_id }
    }

    #[test]
    fn chunk_spans_from_the_offset_to_the_last_complete_batch() {
        let first = batch(options(5, None), &[("a", Some("1")), ("b", Some("2"))]);
        let second = batch(options(9, None), &[("a", None)]);
        let partial = batch(options(10, None), &[("c", Some("3"))]);
        let bytes = [&first[..], &second, &partial[..partial.len() - 1]].concat().into();
        let chunk = LogChunk::read(&bytes, Offset(6)).unwrap();
        assert_eq!(chunk.entries, [record(6, "b", Some("2"), None), record(9, "a", None, None)]);
        let end = Stamp { leader_epoch: LeaderEpoch(3), offset: Offset(10) };
        assert_eq!(chunk.end, Some(end));
        assert_eq!(LogChunk::read(&Bytes::new(), Offset(6)).unwrap(), LogChunk::default());
    }

    #[test]
    fn transactional_records_and_markers_name_their_producer() {
        let producer_id = ProducerId(7);
        let records = batch(options(0, Some(producer_id)), &[("a", Some("1"))]);
        let marker = EndTransactionMarker { committed: true, coordinator_epoch: 0 };
        let marker = ControlRecord::EndTransaction(marker)
            .to_batch(Timestamp(1), options(1, Some(producer_id)));
        let chunk = LogChunk::read(&[records, marker].concat().into(), Offset(0)).unwrap();
        let marker = LogEntry::Marker { producer_id, committed: true };
        assert_eq!(chunk.entries, [record(0, "a", Some("1"), Some(producer_id)), marker]);
        assert_eq!(chunk.end.unwrap().offset, Offset(2));
    }

    #[test]
    fn emptied_marker_ends_the_transaction_without_effect() {
        let producer_id = ProducerId(7);
        let marker = EndTransactionMarker { committed: true, coordinator_epoch: 0 };
        let marker = ControlRecord::EndTransaction(marker)
            .to_batch(Timestamp(1), options(0, Some(producer_id)));
        let emptied = Batch::decode(&marker, DECOMPRESSED_BYTES_MAX).unwrap().compacted(&[], None);
        let chunk = LogChunk::read(&emptied, Offset(0)).unwrap();
        assert_eq!(chunk.entries, [LogEntry::Marker { producer_id, committed: false }]);
    }
}
