//! Reads the records of a batch in one pass, without holding them decompressed.
//!
//! Memory does not depend on the number or the size of the records: values and headers are checked
//! and skipped, and keys are kept only on request, one at a time.

use std::fmt;

use crate::{
    Offset, Timestamp,
    records::{
        BatchError, BatchHeader, Compression, HEADER_SIZE, RecordRef,
        compression::{Decoder, Origin},
        record::{NEGATIVE_HEADER_COUNT, NEGATIVE_LENGTH, NULL_HEADER_KEY, UNUSED_BYTES},
        varint::{TRUNCATED, take_varint, take_varlong},
    },
};

/// The decompressed size limit for a produced batch: 2 GiB, the same as for an uncompressed batch.
pub const DECOMPRESSED_BYTES_MAX: usize = i32::MAX as usize;

/// The error for a record beyond [`RecordStream::with_record_bytes_max`].
pub const RECORD_TOO_LARGE: BatchError =
    BatchError::Record("the record exceeds the maximum record size");

/// The maximum encoded size of a varlong.
const VARLONG_BYTES_MAX: usize = 10;

/// The bytes of each field that [`RecordStream::next_with_fields`] shows at least.
const FIELD_START_BYTES: usize = 32;

/// A record without its key, value and headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordInfo {
    /// The record's offset, which is within the batch's range and above the previous record's.
    pub offset: Offset,
    /// The record's timestamp, according to the batch's timestamp type.
    pub timestamp: Timestamp,
    /// Whether the key is not null.
    pub has_key: bool,
    /// Whether the value is not null.
    pub has_value: bool,
}

/// A byte string of a record.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordField {
    Key,
    Value,
    HeaderKey,
    HeaderValue,
}

/// Iterates over the records of one batch.
///
/// Yields as many records as the header counts, or stops after the first error. Bytes after the
/// last record are an error too, so a batch is valid only once the iterator has ended.
pub struct RecordStream<'a> {
    header: BatchHeader,
    decoder: Decoder<'a>,
    /// How many records remain; `None` after the end or an error.
    left: Option<i32>,
    last_offset_delta: i32,
    record_bytes_max: usize,
    /// The last record's key, if keys are kept.
    key: Option<Vec<u8>>,
}

/// The raw fields from which a [`RecordInfo`] is built.
struct Parsed {
    timestamp_delta: i64,
    offset_delta: i32,
    has_key: bool,
    has_value: bool,
}

impl<'a> RecordStream<'a> {
    /// Opens a batch from a produce request, given with its header. Only compression formats that
    /// Kafka accepts are read, up to `limit` decompressed bytes.
    ///
    /// # Errors
    /// [`BatchError::UnknownCompression`], [`BatchError::Decompression`].
    pub fn produced(
        header: &BatchHeader,
        batch: &'a [u8],
        limit: usize,
    ) -> Result<Self, BatchError> {
        Ok(Self::new(header, open(header, batch, Origin::Producer, limit)?))
    }

    /// Opens a batch from a log, given with its header.
    ///
    /// # Errors
    /// [`BatchError::UnknownCompression`], [`BatchError::Decompression`].
    pub fn stored(header: &BatchHeader, batch: &'a [u8]) -> Result<Self, BatchError> {
        Ok(Self::new(header, open(header, batch, Origin::Log, usize::MAX)?))
    }

    fn new(header: &BatchHeader, decoder: Decoder<'a>) -> Self {
        let left = Some(header.record_count.max(0));
        Self {
            header: *header,
            decoder,
            left,
            last_offset_delta: -1,
            record_bytes_max: usize::MAX,
            key: None,
        }
    }

    /// Fails with [`RECORD_TOO_LARGE`] at a record whose length is larger, before it is read.
    #[must_use]
    pub fn with_record_bytes_max(self, record_bytes_max: usize) -> Self {
        Self { record_bytes_max, ..self }
    }

    /// Keeps each record's key for [`Self::key`].
    #[must_use]
    pub fn with_keys(self) -> Self {
        Self { key: Some(Vec::new()), ..self }
    }

    /// The key of the last record. Empty if it is null, or without [`Self::with_keys`].
    #[must_use]
    pub fn key(&self) -> &[u8] {
        self.key.as_deref().unwrap_or_default()
    }

    /// Like `next`, and passes the start of each field that is not null to `visit`, in order.
    #[doc(hidden)]
    #[inline]
    pub fn next_with_fields(
        &mut self,
        visit: Option<impl FnMut(RecordField, &[u8])>,
    ) -> Option<Result<RecordInfo, BatchError>> {
        let left = self.left.take()?;
        if left == 0 {
            // Reading to the end also verifies the codec's trailer.
            return match self.decoder.peek() {
                Ok([]) => None,
                Ok(_) => Some(Err(BatchError::Record("trailing bytes after the last record"))),
                Err(error) => Some(Err(error)),
            };
        }
        let record = self.read(visit);
        self.left = record.is_ok().then_some(left - 1);
        Some(record)
    }

    #[inline]
    fn read(
        &mut self,
        mut visit: Option<impl FnMut(RecordField, &[u8])>,
    ) -> Result<RecordInfo, BatchError> {
        if let Some(key) = &mut self.key {
            key.clear();
        }
        let parsed = match self.parse_in_chunk(visit.as_mut())? {
            Some(parsed) => parsed,
            None => self.parse_across_chunks(&mut |field, start| {
                visit.iter_mut().for_each(|visit| visit(field, start))
            })?,
        };
        let Parsed { timestamp_delta, offset_delta, has_key, has_value } = parsed;
        if offset_delta <= self.last_offset_delta || offset_delta > self.header.last_offset_delta {
            return Err(BatchError::Record("record offsets do not ascend from the base offset"));
        }
        self.last_offset_delta = offset_delta;
        let offset = self.header.base_offset.plus(offset_delta.into());
        let timestamp = self.header.timestamp(timestamp_delta);
        Ok(RecordInfo { offset, timestamp, has_key, has_value })
    }

    /// The fast path. `None`, with nothing consumed, unless the current chunk holds the record.
    #[inline]
    fn parse_in_chunk(
        &mut self,
        visit: Option<impl FnMut(RecordField, &[u8])>,
    ) -> Result<Option<Parsed>, BatchError> {
        let chunk = self.decoder.peek()?;
        let mut rest = chunk;
        let size = take_varint(&mut rest).ok().and_then(|size| usize::try_from(size).ok());
        let size = size.filter(|size| *size <= self.record_bytes_max);
        let Some(body) = size.and_then(|size| rest.split_off(..size)) else { return Ok(None) };
        let record = RecordRef::parse(body)?;
        if let (Some(kept), Some(key)) = (&mut self.key, record.key) {
            kept.extend_from_slice(key);
        }
        if let Some(mut visit) = visit {
            record.key.into_iter().for_each(|key| visit(RecordField::Key, key));
            record.value.into_iter().for_each(|value| visit(RecordField::Value, value));
            for (key, value) in record.headers() {
                visit(RecordField::HeaderKey, key);
                value.into_iter().for_each(|value| visit(RecordField::HeaderValue, value));
            }
        }
        let parsed = Parsed {
            timestamp_delta: record.timestamp_delta,
            offset_delta: record.offset_delta,
            has_key: record.key.is_some(),
            has_value: record.value.is_some(),
        };
        let consumed = chunk.len() - rest.len();
        self.decoder.consume(consumed);
        Ok(Some(parsed))
    }

    fn parse_across_chunks(
        &mut self,
        visit: &mut dyn FnMut(RecordField, &[u8]),
    ) -> Result<Parsed, BatchError> {
        let mut body = Body::open(&mut self.decoder)?;
        if body.left > self.record_bytes_max {
            return Err(RECORD_TOO_LARGE);
        }
        let _attributes = body.byte()?;
        let timestamp_delta = body.varlong()?;
        let offset_delta = body.varint()?;
        let has_key = body.block(self.key.as_mut(), |start| visit(RecordField::Key, start))?;
        let has_value = body.block(None, |start| visit(RecordField::Value, start))?;
        let headers = body.varint()?;
        if headers < 0 {
            return Err(NEGATIVE_HEADER_COUNT);
        }
        for _ in 0..headers {
            if !body.block(None, |start| visit(RecordField::HeaderKey, start))? {
                return Err(NULL_HEADER_KEY);
            }
            body.block(None, |start| visit(RecordField::HeaderValue, start))?;
        }
        if body.left > 0 {
            return Err(UNUSED_BYTES);
        }
        Ok(Parsed { timestamp_delta, offset_delta, has_key, has_value })
    }
}

impl Iterator for RecordStream<'_> {
    type Item = Result<RecordInfo, BatchError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.next_with_fields(None::<fn(RecordField, &[u8])>)
    }
}

impl fmt::Debug for RecordStream<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut stream = f.debug_struct("RecordStream");
        stream.field("header", &self.header).field("left", &self.left).finish_non_exhaustive()
    }
}

/// A decoder of the records of a batch.
pub(super) fn open<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    origin: Origin,
    limit: usize,
) -> Result<Decoder<'a>, BatchError> {
    let records = batch.get(HEADER_SIZE..).ok_or(TRUNCATED)?;
    let compression = header.attributes.compression()?;
    // A batch that compaction emptied has no payload, even if it names a codec.
    if header.record_count == 0 && compression != Compression::None {
        return Ok(Decoder::Plain(&[]));
    }
    Decoder::new(compression, records, origin, limit)
}

/// The unread part of one record, which may span chunks.
pub(super) struct Body<'d, 'a> {
    decoder: &'d mut Decoder<'a>,
    pub(super) left: usize,
}

impl<'d, 'a> Body<'d, 'a> {
    /// Reads the length of the next record.
    pub(super) fn open(decoder: &'d mut Decoder<'a>) -> Result<Self, BatchError> {
        let mut body = Self { decoder, left: usize::MAX };
        body.left = usize::try_from(body.varint()?).map_err(|_| NEGATIVE_LENGTH)?;
        Ok(body)
    }

    /// Passes the next `count` bytes to `sink`, in pieces.
    pub(super) fn copy(
        &mut self,
        mut count: usize,
        mut sink: impl FnMut(&[u8]) -> Result<(), BatchError>,
    ) -> Result<(), BatchError> {
        self.left = self.left.checked_sub(count).ok_or(TRUNCATED)?;
        while count > 0 {
            let chunk = self.decoder.peek()?;
            let size = chunk.len().min(count);
            if size == 0 {
                return Err(TRUNCATED);
            }
            sink(&chunk[..size])?;
            self.decoder.consume(size);
            count -= size;
        }
        Ok(())
    }

    pub(super) fn byte(&mut self) -> Result<u8, BatchError> {
        self.left = self.left.checked_sub(1).ok_or(TRUNCATED)?;
        let byte = *self.decoder.peek()?.first().ok_or(TRUNCATED)?;
        self.decoder.consume(1);
        Ok(byte)
    }

    pub(super) fn varlong(&mut self) -> Result<i64, BatchError> {
        take_varlong(&mut &self.number()?[..])
    }

    fn varint(&mut self) -> Result<i32, BatchError> {
        take_varint(&mut &self.number()?[..])
    }

    /// The bytes of a varint or varlong, padded with zeros.
    fn number(&mut self) -> Result<[u8; VARLONG_BYTES_MAX], BatchError> {
        let mut bytes = [0; VARLONG_BYTES_MAX];
        for byte in &mut bytes {
            *byte = self.byte()?;
            if *byte & 0x80 == 0 {
                break;
            }
        }
        Ok(bytes)
    }

    /// Reads a length-prefixed byte string, into `kept` if given. Returns false for a null.
    fn block(
        &mut self,
        mut kept: Option<&mut Vec<u8>>,
        visit: impl FnOnce(&[u8]),
    ) -> Result<bool, BatchError> {
        let Ok(length) = usize::try_from(self.varint()?) else { return Ok(false) };
        let mut start = [0; FIELD_START_BYTES];
        let mut unfilled = start.iter_mut();
        self.copy(length, |piece| {
            piece.iter().zip(&mut unfilled).for_each(|(byte, slot)| *slot = *byte);
            if let Some(kept) = &mut kept {
                kept.extend_from_slice(piece);
            }
            Ok(())
        })?;
        visit(&start[..length.min(FIELD_START_BYTES)]);
        Ok(true)
    }
}
