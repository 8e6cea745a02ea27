//! A batch with its records decompressed in memory.

use bytes::Bytes;

use crate::records::{
    BatchError, BatchHeader, Compression, HEADER_SIZE, Record, Records, decompress, validate,
};

/// A valid batch and its records' bytes, decompressed.
#[derive(Clone, Debug)]
pub struct Batch {
    header: BatchHeader,
    records: Bytes,
}

impl Batch {
    /// Validates that the bytes are exactly one batch, and decompresses its records to at most
    /// `limit` bytes. Uncompressed records share the batch's memory.
    ///
    /// # Errors
    /// The errors of [`validate`] and [`decompress`].
    pub fn decode(batch: &Bytes, limit: usize) -> Result<Self, BatchError> {
        let header = validate(batch)?;
        Self::decode_validated(header, batch, limit)
    }

    /// Like [`Batch::decode`], for a batch that is already validated.
    ///
    /// # Errors
    /// The errors of [`decompress`].
    ///
    /// # Panics
    /// If the bytes are shorter than a header.
    pub fn decode_validated(
        header: BatchHeader,
        batch: &Bytes,
        limit: usize,
    ) -> Result<Self, BatchError> {
        let stored = batch.slice(HEADER_SIZE..);
        let records = match header.attributes.compression()? {
            Compression::None => stored,
            // A batch that compaction emptied has no payload, even if it names a codec.
            _ if header.record_count == 0 => Bytes::new(),
            compression => Bytes::from(decompress(compression, &stored, limit)?),
        };
        Ok(Self { header, records })
    }

    /// The batch header.
    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The records' bytes, decompressed.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.records
    }

    /// The records, borrowed.
    #[must_use]
    pub fn records(&self) -> Records<'_> {
        Records::new(&self.records, self.header.record_count)
    }

    /// The records, owned, sharing the memory of this batch.
    ///
    /// # Errors
    /// A malformed record yields an error, which ends the iteration.
    pub fn owned_records(&self) -> impl Iterator<Item = Result<Record, BatchError>> {
        self.records().map(|record| record.map(|r| Record::share(&self.header, &self.records, &r)))
    }
}
