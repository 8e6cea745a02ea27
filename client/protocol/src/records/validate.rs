//! Batch validation: framing, CRC, offset range and records.

use crate::{
    Offset, Sequence, Timestamp,
    records::{BatchError, BatchHeader, Records, TimestampType, header::computed_crc},
};

/// Validates that the bytes are exactly one batch: its length, magic, CRC, offset range and record
/// count. The records are not decoded.
///
/// # Errors
/// The first check that fails. The CRC is checked before the ranges, so that a torn batch is
/// reported as corrupt and not as invalid.
pub fn validate(batch: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse_frame(batch)?;
    let size = header.size_in_bytes();
    if batch.len() < size {
        return Err(BatchError::Truncated { needed: size, left: batch.len() });
    }
    if batch.len() > size {
        return Err(BatchError::TrailingBytes(batch.len() - size));
    }
    let computed = computed_crc(batch);
    if header.crc != computed {
        return Err(BatchError::Crc { stored: header.crc, computed });
    }
    header.check_range()?;
    Ok(header)
}

/// Like [`validate`], with the rules for a produced batch: base offset 0, one record per offset,
/// not a control batch, no LogAppendTime, a known codec, and a sequence if it has a producer id.
///
/// # Errors
/// The first check that fails. [`BatchError::error_code`] gives the code for the response.
pub fn validate_produced(batch: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = validate(batch)?;
    let BatchHeader { record_count, base_offset, base_sequence, attributes, .. } = header;
    if base_offset != Offset(0) {
        return Err(BatchError::BaseOffset(base_offset));
    }
    let offsets = i64::from(header.last_offset_delta) + 1;
    if i64::from(record_count) != offsets {
        return Err(BatchError::RecordCount { record_count, offsets });
    }
    if attributes.is_control() {
        return Err(BatchError::Control);
    }
    if header.has_producer_id() && base_sequence < Sequence(0) {
        return Err(BatchError::Sequence(base_sequence.0));
    }
    if attributes.timestamp_type() == TimestampType::LogAppendTime {
        return Err(BatchError::LogAppendTime);
    }
    attributes.compression()?;
    Ok(header)
}

/// The result of [`check_records`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordsSummary {
    /// The largest timestamp; -1 if no record has one.
    pub max_timestamp: Timestamp,
    /// The smallest timestamp among the records that have one; otherwise -1.
    pub min_timestamp: Timestamp,
    /// The offset delta of the first record without a key, which a compacted topic rejects.
    pub first_without_key: Option<i32>,
}

/// Validates the records of a produced batch: they fill the payload exactly, match the header's
/// count, and have consecutive offset deltas from 0. Does not allocate.
///
/// `records` is the decompressed payload, without the header.
///
/// # Errors
/// [`BatchError::Record`].
pub fn check_records(header: &BatchHeader, records: &[u8]) -> Result<RecordsSummary, BatchError> {
    let none = Timestamp::default();
    let mut summary =
        RecordsSummary { max_timestamp: none, min_timestamp: none, first_without_key: None };
    for (expected, record) in (0..).zip(Records::new(records, header.record_count)) {
        let record = record?;
        if record.offset_delta != expected {
            return Err(BatchError::Record("record offsets do not ascend from the base offset"));
        }
        if record.key.is_none() {
            summary.first_without_key.get_or_insert(record.offset_delta);
        }
        let timestamp = header.timestamp(record.timestamp_delta);
        if timestamp != none {
            summary.max_timestamp = summary.max_timestamp.max(timestamp);
            if summary.min_timestamp == none || timestamp < summary.min_timestamp {
                summary.min_timestamp = timestamp;
            }
        }
    }
    Ok(summary)
}
