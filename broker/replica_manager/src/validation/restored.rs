//! Validates the batches that a client restores from a backup.
//!
//! Every record is read, as for a produced batch. The traces of compaction are allowed: missing offsets, empty batches
//! and delete horizons. The topic's policies do not apply, because the records may be older than they are.
//! A header may understate its maximum timestamp: a source that does not read compressed batches stores such ones.

use protocol::{
    ErrorCode,
    records::{BatchError, BatchHeader, Batches, DECOMPRESSED_BYTES_MAX, RecordStream, validate},
};
use storage::read_marker;

use super::RefusedBatch;

/// The most memory that [`check`] takes for one decoder.
pub(super) fn memory_bytes_max(batches: &[u8]) -> usize {
    let decoders = Batches::new(batches).map_while(Result::ok).filter_map(|(header, batch)| {
        Some(header.attributes.compression().ok()?.decoder_bytes_max(batch.len()))
    });
    decoders.max().unwrap_or(0)
}

/// Returns the headers. Their order is checked against the log.
pub(super) fn check(
    bytes: &[u8],
    accepts_unreadable: bool,
) -> Result<Vec<BatchHeader>, RefusedBatch> {
    let refuse = |message: String| RefusedBatch::new(ErrorCode::InvalidRecord, message);

    let (mut batches, mut headers) = (Batches::new(bytes), Vec::new());
    for batch in batches.by_ref() {
        let (header, batch) = batch.map_err(|error| refuse(format!("invalid batch: {error}")))?;
        check_batch(&header, batch).map_err(|error| {
            refuse(format!("invalid batch at offset {}: {error}", header.base_offset))
        })?;
        if !accepts_unreadable && let Err(error) = read_records(&header, batch) {
            return Err(refuse(format!(
                "the batch at offset {} has records that consumers may fail to read: {error}. To restore it as \
                 its source had it, run `ottla backup restore` again with --accept-unreadable.",
                header.base_offset
            )));
        }
        headers.push(header);
    }

    match batches.rest() {
        [] => Ok(headers),
        _ => Err(refuse("the last batch is incomplete".to_owned())),
    }
}

fn check_batch(header: &BatchHeader, batch: &[u8]) -> Result<(), BatchError> {
    validate(batch)?;
    header.attributes.compression()?;
    if header.attributes.is_transactional() && !header.has_producer_id() {
        return Err(BatchError::Record("a transactional batch has no producer id"));
    }

    // Compaction may have emptied a marker. A gap batch, which is not transactional, would delete the log before it.
    if header.attributes.is_control() {
        let is_marker = header.attributes.is_transactional()
            && header.last_offset_delta == 0
            && (header.record_count == 0 || read_marker(header, batch)?.is_some());
        if !is_marker {
            return Err(BatchError::Record("a control batch is not a transaction marker"));
        }
    }
    Ok(())
}

fn read_records(header: &BatchHeader, batch: &[u8]) -> Result<(), BatchError> {
    for record in RecordStream::produced(header, batch, DECOMPRESSED_BYTES_MAX)? {
        record?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::{
        LeaderEpoch, Offset, ProducerId, Timestamp,
        records::{
            Batch, BatchBuilder, BatchOptions, Compression, ControlRecord, EndTransactionMarker,
            HEADER_SIZE, TimestampType, gap_batches, set_max_timestamp,
        },
    };

    use super::*;

    fn batch(options: &BatchOptions) -> Bytes {
        let mut builder = BatchBuilder::new();
        for time in 1..=3 {
            builder.append(Timestamp(time), None, Some(b"value"), &[]);
        }
        builder.finish(options)
    }

    /// The batch after compaction has kept its last `count` records.
    fn compacted(bytes: &Bytes, count: usize) -> Bytes {
        let batch = Batch::decode(bytes, 1 << 20).unwrap();
        let records: Vec<_> = batch.records().map(Result::unwrap).collect();
        batch.compacted(&records[records.len() - count..], Some(Timestamp(500)))
    }

    #[test]
    fn traces_of_compaction_are_accepted() {
        let data = batch(&BatchOptions { compression: Compression::Zstd, ..Default::default() });
        let commit = EndTransactionMarker { committed: true, coordinator_epoch: 0 };
        let options =
            BatchOptions { producer_id: ProducerId(1), transactional: true, ..Default::default() };
        let marker = ControlRecord::EndTransaction(commit).to_batch(Timestamp(4), options);

        let all = [compacted(&data, 1), compacted(&data, 0), compacted(&marker, 0), data, marker];
        assert_eq!(check(&all.concat(), false).map(|headers| headers.len()), Ok(all.len()));
    }

    #[test]
    fn every_batch_that_a_source_stores_can_be_restored() {
        let mut understated = batch(&BatchOptions::default()).to_vec();
        set_max_timestamp(&mut understated, TimestampType::CreateTime, Timestamp(2));
        assert!(check(&understated, false).is_ok());

        // The first record claims more bytes than the batch has. The new timestamp renews the CRC.
        let mut unreadable = understated;
        unreadable[HEADER_SIZE] = 0x7e;
        set_max_timestamp(&mut unreadable, TimestampType::CreateTime, Timestamp(3));
        let message = check(&unreadable, false).unwrap_err().message.unwrap();
        assert!(message.contains("--accept-unreadable"), "{message}");
        assert!(check(&unreadable, true).is_ok());
    }

    #[test]
    fn damaged_and_forged_batches_are_refused() {
        let valid = batch(&BatchOptions::default()).to_vec();
        let mut flipped = valid.clone();
        *flipped.last_mut().unwrap() ^= 1;

        let transactional = BatchOptions { transactional: true, ..Default::default() };
        let control = BatchOptions {
            producer_id: ProducerId(1),
            transactional: true,
            control: true,
            ..Default::default()
        };
        for (case, invalid) in [
            ("flipped", flipped),
            ("incomplete", valid[..valid.len() - 1].to_vec()),
            ("gap", gap_batches(Offset(3)..Offset(4), LeaderEpoch(0)).to_vec()),
            ("no producer", batch(&transactional).to_vec()),
            ("no marker", batch(&control).to_vec()),
        ] {
            let batches = [&valid[..], &invalid[..]].concat();
            for accepts_unreadable in [false, true] {
                let refused = check(&batches, accepts_unreadable).expect_err(case);
                assert_eq!(refused.error, ErrorCode::InvalidRecord, "{case}");
            }
        }
    }
}
