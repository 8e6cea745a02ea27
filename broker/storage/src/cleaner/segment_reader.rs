//! Reads a segment in chunks and validates each batch, so that the cleaner never rewrites a damaged
//! batch with a fresh CRC.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{
    Offset, limit,
    records::{BatchError, BatchHeader, Batches, RecordStream, validate},
    variation::Limit,
};

use super::SourceSegment;
use crate::{
    Error,
    scan::{Scan, Step},
    segment::corrupt,
    segment_file::{ReadMode, SegmentFile},
};

/// The size of one read, unless a single batch is larger.
const CHUNK_BYTES: Limit = limit!(1 << 20, 64..=2048);

/// A batch as stored, with a valid CRC.
#[derive(Debug)]
pub(super) struct StoredBatch {
    pub(super) header: BatchHeader,
    pub(super) bytes: Bytes,
    position: u64,
}

impl StoredBatch {
    /// The records with their keys, decompressed one at a time.
    pub(super) fn records(&self) -> Result<RecordStream<'_>, BatchError> {
        Ok(RecordStream::stored(&self.header, &self.bytes)?.with_keys())
    }

    /// Whether all records can be decoded. A batch that was stored without validation may be
    /// malformed.
    pub(super) fn is_well_formed(&self) -> bool {
        RecordStream::stored(&self.header, &self.bytes)
            .is_ok_and(|mut records| records.all(|record| record.is_ok()))
    }
}

/// A sequential reader over one source segment.
#[derive(Debug)]
pub(super) struct SegmentReader {
    segment: SourceSegment,
    position: u64,
    next_offset: Offset,
}

impl SegmentReader {
    pub(super) fn new(segment: &SourceSegment) -> Self {
        Self { segment: segment.clone(), position: 0, next_offset: segment.base_offset }
    }

    pub(super) fn into_segment(self) -> SourceSegment {
        self.segment
    }

    /// The segment's `.log` file.
    pub(super) fn log(&self) -> &Arc<SegmentFile> {
        &self.segment.log
    }

    /// The segment's end offset.
    pub(super) fn end_offset(&self) -> Offset {
        self.segment.end_offset
    }

    pub(super) fn is_at_start(&self) -> bool {
        self.position == 0
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.position == self.segment.size
    }

    /// Whether `batch` is the segment's last.
    pub(super) fn is_last(&self, batch: &StoredBatch) -> bool {
        batch.position + batch.bytes.len() as u64 == self.segment.size
    }

    /// Reads the next chunk of batches. The result is empty at the end of the segment.
    pub(super) fn read(&mut self) -> Result<Vec<StoredBatch>, Error> {
        let bytes = self.read_whole_batches()?;
        let mut read = Vec::new();
        for batch in Batches::new(&bytes) {
            let corruption =
                |reason: &dyn ToString| corrupt(self.log(), self.position, &reason.to_string());
            let (header, batch) = batch.map_err(|error| corruption(&error))?;
            validate(batch).map_err(|error| corruption(&error))?;
            // The CRC does not cover the base offset.
            if header.base_offset < self.next_offset || header.next_offset() > self.end_offset() {
                return Err(corruption(&"batch offsets overlap with an adjacent batch"));
            }
            let (position, len) = (self.position, batch.len() as u64);
            read.push(StoredBatch { header, bytes: bytes.slice_ref(batch), position });
            self.position += len;
            self.next_offset = header.next_offset();
        }
        Ok(read)
    }

    /// Reads a chunk that holds at least one whole batch, or nothing at the end of the segment.
    fn read_whole_batches(&self) -> Result<Bytes, Error> {
        let mut scan = Scan::new(self.log(), self.position, self.segment.size)
            .with_reads(ReadMode::Blocking, CHUNK_BYTES.get());
        let needed = match scan.next()? {
            Step::Batch(_, header) => header.size_in_bytes(),
            Step::Invalid(error) => return Err(corrupt(self.log(), self.position, &error)),
            Step::End | Step::WouldBlock => return Ok(Bytes::new()),
        };
        let bytes =
            scan.take_bytes(self.position, needed.max(CHUNK_BYTES.get()))?.unwrap_or_default();
        let error = BatchError::Truncated { needed, left: bytes.len() };
        if bytes.len() < needed {
            Err(corrupt(self.log(), self.position, &error))
        } else {
            Ok(bytes)
        }
    }

    /// The error for a batch that cannot be decoded.
    pub(super) fn corrupt(&self, batch: &StoredBatch, error: &BatchError) -> Error {
        corrupt(self.log(), batch.position, error)
    }
}
