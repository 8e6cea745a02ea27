//! Reads a segment from its first batch to its last, in pieces, and checks what it reads: a damaged
//! batch must not be written anew with a checksum that holds.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{
    Offset,
    records::{BatchError, BatchHeader, Batches, RecordStream, validate},
};

use super::SourceSegment;
use crate::{
    Error,
    segment::corrupt,
    segment_file::{SegmentFile, Touch},
};

/// The bytes of one piece, unless a batch has more.
const PIECE_BYTES: usize = 1 << 20;

/// A batch as it's stored, with a checksum that holds.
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

    /// Whether all records can be read. A batch that was stored without validation may hold anything.
    pub(super) fn is_well_formed(&self) -> bool {
        RecordStream::stored(&self.header, &self.bytes)
            .is_ok_and(|mut records| records.all(|record| record.is_ok()))
    }
}

/// The reader.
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

    /// What was read.
    pub(super) fn into_segment(self) -> SourceSegment {
        self.segment
    }

    /// The file that is read.
    pub(super) fn log(&self) -> &Arc<SegmentFile> {
        &self.segment.log
    }

    /// Where the segment's offsets end.
    pub(super) fn end_offset(&self) -> Offset {
        self.segment.end_offset
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.position == self.segment.size
    }

    /// Whether a batch is the last one.
    pub(super) fn is_last(&self, batch: &StoredBatch) -> bool {
        batch.position + batch.bytes.len() as u64 == self.segment.size
    }

    /// Reads the next few batches. None at the end.
    pub(super) fn read(&mut self) -> Result<Vec<StoredBatch>, Error> {
        let bytes = self.read_whole_batches()?;
        let mut read = Vec::new();
        for batch in Batches::new(&bytes) {
            let fault =
                |reason: &dyn ToString| corrupt(self.log(), self.position, &reason.to_string());
            let (header, batch) = batch.map_err(|error| fault(&error))?;
            validate(batch).map_err(|error| fault(&error))?;
            // The checksum doesn't cover the base offset.
            if header.base_offset < self.next_offset || header.next_offset() > self.end_offset() {
                return Err(fault(&"a batch overlaps with another"));
            }
            let (position, len) = (self.position, batch.len() as u64);
            read.push(StoredBatch { header, bytes: bytes.slice_ref(batch), position });
            self.position += len;
            self.next_offset = header.next_offset();
        }
        Ok(read)
    }

    /// Reads a piece that has one whole batch at least, unless it's the end.
    fn read_whole_batches(&self) -> Result<Bytes, Error> {
        let left = usize::try_from(self.segment.size - self.position).unwrap_or(usize::MAX);
        let mut len = PIECE_BYTES.min(left);
        loop {
            let mut bytes = vec![0; len];
            let read = self.log().read(Touch::Disk, &mut bytes, self.position)?;
            bytes.truncate(read.expect("a read that may touch the disk never blocks"));
            if len == 0 {
                return Ok(Bytes::new());
            }
            let header = BatchHeader::parse(&bytes)
                .map_err(|error| corrupt(self.log(), self.position, &error))?;
            let needed = header.size_in_bytes();
            if needed <= bytes.len() {
                return Ok(Bytes::from(bytes));
            }
            if needed > left || bytes.len() < len {
                let error = BatchError::Truncated { needed, left };
                return Err(corrupt(self.log(), self.position, &error));
            }
            len = needed;
        }
    }

    /// The fault of a batch that can't be decoded.
    pub(super) fn corrupt(&self, batch: &StoredBatch, error: &BatchError) -> Error {
        corrupt(self.log(), batch.position, error)
    }
}
