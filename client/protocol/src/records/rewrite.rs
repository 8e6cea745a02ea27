//! Rewrites a batch in a streaming pass: with another codec, or with fewer records. Only the
//! result is held in memory, never the decompressed records.

use crate::{
    Timestamp,
    records::{
        BatchError, BatchHeader, Compression, HEADER_SIZE, LOG_OVERHEAD, RecordInfo,
        builder::length,
        compression::{Encoder, Origin},
        header::update_crc,
        stream::{Body, open},
        varint::{put_varint, put_varlong, varlong_size},
    },
};

/// The maximum size of a batch's records.
const RECORDS_BYTES_MAX: usize = i32::MAX as usize - HEADER_SIZE;

/// The batch with its records compressed by another codec. `None` is the codec's default level.
///
/// # Errors
/// [`BatchError::TooLarge`] as soon as the result exceeds `size_max` bytes, and the errors of
/// decompression.
pub fn recompress(
    header: &BatchHeader,
    batch: &[u8],
    (compression, level): (Compression, Option<i32>),
    size_max: usize,
) -> Result<Vec<u8>, BatchError> {
    let limit = size_max.saturating_sub(HEADER_SIZE).min(RECORDS_BYTES_MAX);
    let mut encoder = Encoder::new(compression, level, limit);
    open(header, batch, Origin::Log, usize::MAX)?.drain(|chunk| encoder.write(chunk))?;
    let attributes = header.attributes.with_compression(compression);
    Ok(assemble(&BatchHeader { attributes, ..*header }, &encoder.finish()?))
}

/// The records of one batch that compaction retains, as a bit set.
#[derive(Clone, Debug, Default)]
pub struct Retained {
    bits: Vec<u64>,
    seen: usize,
    count: usize,
    /// The first and the largest timestamp of the retained records.
    timestamps: Option<(Timestamp, Timestamp)>,
}

impl Retained {
    /// Records the decision for the batch's next record.
    pub fn push(&mut self, record: &RecordInfo, is_retained: bool) {
        self.bits.resize(self.seen / 64 + 1, 0);
        if is_retained {
            self.bits[self.seen / 64] |= 1 << (self.seen % 64);
            self.count += 1;
            let (_, max) = self.timestamps.get_or_insert((record.timestamp, record.timestamp));
            *max = record.timestamp.max(*max);
        }
        self.seen += 1;
    }

    /// Whether no record is retained.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether every record is retained.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.count == self.seen
    }

    /// The batch with only the retained records; offsets, producer fields and codec are preserved.
    /// With no records, only the header remains. A delete horizon is stored as the base timestamp
    /// (KIP-534).
    ///
    /// # Errors
    /// The batch is not the one whose records were pushed, or the result exceeds 2 GiB.
    pub fn rewrite(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        delete_horizon: Option<Timestamp>,
    ) -> Result<Vec<u8>, BatchError> {
        let Some((first, max_timestamp)) = self.timestamps else {
            let attributes =
                header.attributes.with_compression(Compression::None).with_delete_horizon(false);
            let base_timestamp = Timestamp::default();
            let empty = BatchHeader { attributes, base_timestamp, record_count: 0, ..*header };
            return Ok(assemble(&empty, &[]));
        };
        let base_timestamp = delete_horizon.unwrap_or(first);
        let records = self.copy_records(header, batch, base_timestamp)?;
        let header = BatchHeader {
            attributes: header.attributes.with_delete_horizon(delete_horizon.is_some()),
            base_timestamp,
            max_timestamp,
            record_count: length(self.count),
            ..*header
        };
        Ok(assemble(&header, &records))
    }

    /// Compresses the retained records, with timestamp deltas from a new base.
    fn copy_records(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        base_timestamp: Timestamp,
    ) -> Result<Vec<u8>, BatchError> {
        let mut decoder = open(header, batch, Origin::Log, usize::MAX)?;
        let mut encoder = Encoder::new(header.attributes.compression()?, None, RECORDS_BYTES_MAX);
        let mut start = Vec::new();
        for index in 0..self.seen {
            let mut body = Body::open(&mut decoder)?;
            if self.bits[index / 64] & (1 << (index % 64)) == 0 {
                body.copy(body.left, |_| Ok(()))?;
                continue;
            }
            let attributes = body.byte()?;
            let delta = header.timestamp(body.varlong()?).0.wrapping_sub(base_timestamp.0);
            let size = i32::try_from(1 + varlong_size(delta) + body.left);
            start.clear();
            put_varint(
                &mut start,
                size.or(Err(BatchError::TooLarge { limit: RECORDS_BYTES_MAX }))?,
            );
            start.push(attributes);
            put_varlong(&mut start, delta);
            encoder.write(&start)?;
            body.copy(body.left, |piece| encoder.write(piece))?;
        }
        encoder.finish()
    }
}

/// Joins a header and its encoded records into a batch, and computes the length and the CRC.
pub(super) fn assemble(header: &BatchHeader, records: &[u8]) -> Vec<u8> {
    let mut batch = Vec::with_capacity(HEADER_SIZE + records.len());
    let batch_length = length(HEADER_SIZE - LOG_OVERHEAD + records.len());
    BatchHeader { batch_length, ..*header }.write(&mut batch);
    batch.extend_from_slice(records);
    update_crc(&mut batch);
    batch
}
