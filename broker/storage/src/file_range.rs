//! Verified batches that a socket sends straight from the page cache.

use std::{any::Any, ops::Range, sync::Arc};

use bytes::Bytes;
use protocol::{
    Offset,
    records::{BatchError, BatchHeader, Crc32c, HEADER_SIZE},
};

use crate::{
    Error,
    disk::HeldFile,
    leader_epoch_cache::LeaderEpochCache,
    log::check_epoch,
    page_tracker::Residency,
    read_buffer::ReadBuffer,
    scan::CRC_COVERS_FROM,
    segment::corrupt,
    segment_file::{ReadMode, SegmentFile},
};

/// The read size for the bytes before a part, which only the check needs.
const SKIPPED_READ_BYTES_MAX: usize = 256 << 10;

/// Whole, committed batches in a `.log` file. Their bytes never change, not even after this is
/// dropped: a deleted file is held open, and a truncation replaces the file with a copy.
///
/// Their pages may be evicted while a slow client reads the response. So the sender calls
/// [`FileRange::sendable`] before each send, and falls back on [`FileRange::read_part`].
#[derive(Debug)]
pub struct FileRange {
    pub(crate) log: Arc<SegmentFile>,
    pub(crate) held: Arc<dyn HeldFile>,
    pub(crate) positions: Range<u64>,
    /// From the first batch's base offset to the offset after the last batch.
    pub(crate) offsets: Range<Offset>,
    pub(crate) epochs: LeaderEpochCache,
}

/// The progress of verifying a [`FileRange`] that is read in parts.
#[derive(Debug, Default)]
pub struct RangeCheck {
    /// The bytes of the range that were read.
    checked: usize,
    /// The offset after the last batch whose header was read.
    next_offset: Option<Offset>,
    /// The start of a header that continues in the next part.
    header: Vec<u8>,
    batch: Option<PartialBatch>,
}

/// A batch whose header was read, but not its last byte.
#[derive(Debug)]
struct PartialBatch {
    bytes_left: usize,
    stored_crc: u32,
    crc: Crc32c,
}

impl FileRange {
    /// The size of the batches, which is never 0.
    #[must_use]
    pub fn size_in_bytes(&self) -> usize {
        usize::try_from(self.positions.end - self.positions.start)
            .expect("a range is no larger than its fetch allows")
    }

    /// The offset after the last batch.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.offsets.end
    }

    /// The file and the positions from which to send a part of the batches right now. `None` if
    /// that would wait for the device, or send bytes that are no longer verified.
    #[must_use]
    pub fn sendable(&self, part: Range<usize>) -> Option<(&dyn Any, Range<u64>)> {
        let start = self.positions.start;
        let part = start + part.start as u64..start + part.end as u64;
        assert!(part.end <= self.positions.end, "the part must lie within the range");
        let is_sendable = self.log.dir().ensure_online().is_ok()
            && self.log.pages().residency(self.held.file(), &part) == Residency::Verified;
        is_sendable.then(|| (self.held.native(), part))
    }

    /// Reads and verifies all the batches. Blocks.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`], [`Error::LogDirOffline`].
    pub fn read(&self) -> Result<Bytes, Error> {
        self.read_part(0..self.size_in_bytes(), &mut RangeCheck::default())
    }

    /// Reads a part that follows those of earlier calls with the same `check`. Blocks.
    ///
    /// A batch is verified by the call that reads its end. So the bytes of earlier calls must be of no
    /// use to their receiver until it has the last part.
    ///
    /// # Errors
    /// As [`FileRange::read`].
    pub fn read_part(&self, part: Range<usize>, check: &mut RangeCheck) -> Result<Bytes, Error> {
        assert!(check.checked <= part.start, "the parts must be read in order");
        assert!(part.end <= self.size_in_bytes(), "the part must lie within the range");

        while check.checked < part.start {
            self.read_next((part.start - check.checked).min(SKIPPED_READ_BYTES_MAX), check)?;
        }
        self.read_next(part.len(), check)
    }

    /// Whether dropping this may wait for the device, because its file was removed meanwhile.
    #[must_use]
    pub fn is_unlinked(&self) -> bool {
        self.held.is_unlinked()
    }

    /// Reads the `size` bytes that `check` needs next.
    fn read_next(&self, size: usize, check: &mut RangeCheck) -> Result<Bytes, Error> {
        self.log.dir().ensure_online()?;
        let mut buffer = ReadBuffer::with_size(size);
        let read = self.log.read_through(
            self.held.file(),
            ReadMode::Blocking,
            &mut buffer[..size],
            self.positions.start + check.checked as u64,
        )?;
        let bytes = buffer.into_bytes(0..read.expect("a blocking read always completes"));

        let verified = match bytes.len() == size {
            true => self.verify(&bytes, check),
            false => Err("the file ends before the batches".to_owned()),
        };
        verified.map_err(|reason| {
            self.log.pages().forget_from(self.positions.start);
            corrupt(&self.log, self.positions.start, &reason)
        })?;
        Ok(bytes)
    }

    /// Continues `check` with the next bytes.
    fn verify(&self, mut bytes: &[u8], check: &mut RangeCheck) -> Result<(), String> {
        check.checked += bytes.len();
        while !bytes.is_empty() {
            let mut batch = match check.batch.take() {
                Some(batch) => batch,
                None => {
                    let missing = HEADER_SIZE - check.header.len();
                    let (header, rest) = bytes.split_at(missing.min(bytes.len()));
                    check.header.extend_from_slice(header);
                    bytes = rest;
                    if check.header.len() < HEADER_SIZE {
                        break;
                    }
                    self.begin_batch(check)?
                }
            };

            let (records, rest) = bytes.split_at(batch.bytes_left.min(bytes.len()));
            batch.crc.update(records);
            batch.bytes_left -= records.len();
            bytes = rest;

            if batch.bytes_left > 0 {
                check.batch = Some(batch);
            } else if batch.crc.value() != batch.stored_crc {
                let (stored, computed) = (batch.stored_crc, batch.crc.value());
                return Err(BatchError::Crc { stored, computed }.to_string());
            }
        }

        let ends_with_last_batch = check.batch.is_none()
            && check.header.is_empty()
            && check.next_offset == Some(self.offsets.end);
        if check.checked == self.size_in_bytes() && !ends_with_last_batch {
            return Err(self.wrong_offsets());
        }
        Ok(())
    }

    /// Checks the fields outside the CRC in the complete header of `check`.
    fn begin_batch(&self, check: &mut RangeCheck) -> Result<PartialBatch, String> {
        let header = BatchHeader::parse(&check.header).map_err(|error| error.to_string())?;
        check_epoch(&self.epochs, &header)?;
        let is_in_order = match check.next_offset {
            Some(next_offset) => header.base_offset >= next_offset,
            None => header.base_offset == self.offsets.start,
        };
        if !is_in_order {
            return Err(self.wrong_offsets());
        }

        let mut crc = Crc32c::default();
        crc.update(&check.header[CRC_COVERS_FROM..]);
        check.header.clear();
        check.next_offset = Some(header.next_offset());

        let bytes_left = header.size_in_bytes().saturating_sub(HEADER_SIZE);
        Ok(PartialBatch { bytes_left, stored_crc: header.crc, crc })
    }

    fn wrong_offsets(&self) -> String {
        let Range { start, end } = self.offsets;
        format!("the batches no longer have the offsets {start}..{end}")
    }
}
