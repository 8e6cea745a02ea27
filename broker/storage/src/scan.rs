//! A sequential scan over the batch headers of a segment file.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{
    limit,
    records::{self, BatchError, BatchHeader, Crc32c, HEADER_SIZE},
    variation::Limit,
};

use crate::{
    Error,
    no_wait::assert_may_wait,
    read_buffer::ReadBuffer,
    segment_file::{ReadMode, SegmentFile},
};

/// The default read size. One read covers many small batches, or the start of a large one.
const READ_BYTES: Limit = limit!(64 * 1024, 64..=2048);

/// The most that [`Scan::validate_in_pieces`] reads at a time.
const PIECE_BYTES_MAX: Limit = limit!(1 << 20, 256..=8192);

/// The positions of the length field and the CRC in a batch.
const LENGTH_AT: usize = 8;
const CRC_AT: usize = 17;

/// The position of the first byte that a batch's CRC covers.
pub(crate) const CRC_COVERS_FROM: usize = CRC_AT + 4;

/// The largest batch whose length field is corrected.
const CORRECTED_BYTES_MAX: usize = 16 << 20;

/// The result of one [`Scan::next`].
#[derive(Debug)]
pub(crate) enum Step {
    /// A batch's position and header. The rest of the batch is not validated.
    Batch(u64, BatchHeader),
    /// The scan reached its limit at a batch boundary.
    End,
    /// The header is invalid, or the batch is incomplete.
    Invalid(BatchError),
    /// The data is not in the page cache, and the scan may not block.
    WouldBlock,
}

/// A buffered cursor over a segment file.
#[derive(Debug)]
pub(crate) struct Scan {
    file: Arc<SegmentFile>,
    read_mode: ReadMode,
    position: u64,
    limit: u64,
    read_bytes: usize,
    /// The first `buffered` bytes hold the last read; the rest is stale.
    buffer: ReadBuffer,
    buffered: usize,
    /// The file position of the buffer's first byte.
    buffered_at: u64,
}

impl Scan {
    /// Scans from `position`, which must be a batch boundary, up to `limit`.
    pub(crate) fn new(file: &Arc<SegmentFile>, position: u64, limit: u64) -> Self {
        Self {
            file: Arc::clone(file),
            read_mode: ReadMode::Blocking,
            position,
            limit,
            read_bytes: READ_BYTES.get(),
            buffer: ReadBuffer::empty(),
            buffered: 0,
            buffered_at: 0,
        }
    }

    /// Sets the read mode and the read size.
    pub(crate) fn with_reads(self, read_mode: ReadMode, read_bytes: usize) -> Self {
        Self { read_mode, read_bytes, ..self }
    }

    pub(crate) fn read_mode(&self) -> ReadMode {
        self.read_mode
    }

    /// The position of the next batch.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Continues at `position`, or at the limit if that is lower.
    pub(crate) fn seek(&mut self, position: u64) {
        self.position = position.min(self.limit);
    }

    pub(crate) fn set_limit(&mut self, limit: u64) {
        self.limit = limit;
    }

    pub(crate) fn next(&mut self) -> Result<Step, Error> {
        let position = self.position;
        if position >= self.limit {
            return Ok(Step::End);
        }
        if self.read_mode == ReadMode::Blocking {
            assert_may_wait();
        }
        let Some(bytes) = self.read(position, HEADER_SIZE)? else { return Ok(Step::WouldBlock) };
        let header = match BatchHeader::parse(bytes) {
            Ok(header) => header,
            Err(error) => return Ok(Step::Invalid(error)),
        };
        let needed = header.size_in_bytes();
        let end = position + needed as u64;
        if end > self.limit {
            return Ok(Step::Invalid(BatchError::Truncated {
                needed,
                left: self.remaining(position),
            }));
        }
        self.position = end;
        Ok(Step::Batch(position, header))
    }

    /// Moves past a batch that may be damaged anywhere, by its length field. One flipped bit in that field
    /// is corrected, if the batch's CRC confirms it. Returns false at the limit. Only for a blocking scan.
    pub(crate) fn skip_damaged(&mut self) -> Result<bool, Error> {
        let (position, remaining) = (self.position, self.remaining(self.position));
        let header = self.read(position, HEADER_SIZE)?.unwrap_or_default();
        let field = |at: usize| Some(u32::from_be_bytes(*header.get(at..)?.first_chunk()?));
        let (Some(length), Some(crc)) = (field(LENGTH_AT), field(CRC_AT)) else { return Ok(false) };
        let size_of = |length: u32| (length as usize).saturating_add(LENGTH_AT + 4);
        let mut size = size_of(length);
        for other in (0..32).map(|bit| size_of(length ^ (1 << bit))) {
            if (HEADER_SIZE..=remaining.min(CORRECTED_BYTES_MAX)).contains(&other)
                && self
                    .read(position, other)?
                    .and_then(|it| it.get(CRC_COVERS_FROM..))
                    .map(records::crc32c)
                    == Some(crc)
            {
                size = other;
            }
        }
        let is_within = (HEADER_SIZE..remaining).contains(&size);
        self.position = if is_within { position + size as u64 } else { self.limit };
        Ok(is_within)
    }

    /// Returns the next step without advancing.
    pub(crate) fn peek(&mut self) -> Result<Step, Error> {
        let position = self.position;
        let step = self.next();
        self.position = position;
        step
    }

    /// The leader epoch of the next batch.
    pub(crate) fn peek_epoch(&mut self) -> Result<Option<protocol::LeaderEpoch>, Error> {
        Ok(match self.peek()? {
            Step::Batch(_, header) => Some(header.partition_leader_epoch),
            _ => None,
        })
    }

    /// Reads a batch and verifies its CRC. `None` if the read would block.
    pub(crate) fn read_validated(
        &mut self,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Option<Result<Bytes, BatchError>>, Error> {
        let Some(bytes) = self.take_bytes(position, header.size_in_bytes())? else {
            return Ok(None);
        };
        Ok(Some(records::validate(&bytes).map(|_| bytes)))
    }

    /// Verifies a batch's CRC, without returning its bytes.
    pub(crate) fn validate(
        &mut self,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Result<(), BatchError>, Error> {
        Ok(records::validate(self.batch_bytes(position, header)?).map(|_| ()))
    }

    /// Verifies a batch's CRC, without holding a large batch in memory. `None` if the read would block.
    pub(crate) fn validate_in_pieces(
        &mut self,
        position: u64,
        header: &BatchHeader,
    ) -> Result<Option<Result<(), BatchError>>, Error> {
        let (size, piece_bytes_max) = (header.size_in_bytes(), PIECE_BYTES_MAX.get());
        // Several pieces are too much work for an async worker, even if they are cached.
        if size > piece_bytes_max && self.read_mode == ReadMode::CacheOnly {
            return Ok(None);
        }

        let (mut crc, mut checked) = (Crc32c::default(), CRC_COVERS_FROM);
        while checked < size {
            let wanted = (size - checked).min(piece_bytes_max);
            let Some(piece) = self.read(position + checked as u64, wanted)? else {
                return Ok(None);
            };
            crc.update(piece);
            checked += piece.len();
            if piece.len() < wanted {
                return Ok(Some(Err(BatchError::Truncated { needed: size, left: checked })));
            }
        }

        let (stored, computed) = (header.crc, crc.value());
        Ok(Some(if stored == computed {
            Ok(())
        } else {
            Err(BatchError::Crc { stored, computed })
        }))
    }

    /// Borrows a batch's bytes, unvalidated. Only for a blocking scan.
    pub(crate) fn batch_bytes(
        &mut self,
        position: u64,
        header: &BatchHeader,
    ) -> Result<&[u8], Error> {
        let bytes = self.read(position, header.size_in_bytes())?;
        Ok(bytes.expect("a blocking scan always completes"))
    }

    /// Returns `len` bytes, fewer only at the limit, by taking over the scan's buffer. `None` if
    /// the read would block.
    pub(crate) fn take_bytes(&mut self, position: u64, len: usize) -> Result<Option<Bytes>, Error> {
        let len = self.remaining(position).min(len);
        let Some(found) = self.read(position, len)?.map(<[u8]>::len) else { return Ok(None) };
        let start = usize::try_from(position - self.buffered_at)
            .expect("the position is within the buffer");
        self.buffered = 0;
        let buffer = std::mem::replace(&mut self.buffer, ReadBuffer::empty());
        Ok(Some(buffer.into_bytes(start..start + found)))
    }

    fn remaining(&self, position: u64) -> usize {
        usize::try_from(self.limit - position).unwrap_or(usize::MAX)
    }

    /// Borrows `len` bytes from the buffer, fewer only at the limit. `None` if the read would
    /// block.
    fn read(&mut self, position: u64, len: usize) -> Result<Option<&[u8]>, Error> {
        let len = self.remaining(position).min(len);
        let is_buffered = position >= self.buffered_at
            && position + len as u64 <= self.buffered_at + self.buffered as u64;
        if !is_buffered {
            let wanted = self.remaining(position).min(len.max(self.read_bytes));
            if self.buffer.len() < wanted {
                // Replace the buffer instead of growing it: its content is not needed.
                self.buffer = ReadBuffer::with_size(wanted);
            }
            self.buffered_at = position;
            let read = self.file.read(self.read_mode, &mut self.buffer[..wanted], position);
            self.buffered = read.as_ref().map_or(0, |read| read.unwrap_or(0));
            read?;
            if self.read_mode == ReadMode::CacheOnly && self.buffered < len {
                return Ok(None);
            }
        }
        let start = usize::try_from(position - self.buffered_at)
            .expect("the position is within the buffer");
        let end = (start + len).min(self.buffered);
        Ok(Some(&self.buffer[start..end]))
    }
}
