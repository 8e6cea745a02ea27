//! Verified batches that a socket sends straight from the page cache.

use std::{any::Any, ops::Range, sync::Arc};

use bytes::Bytes;
use protocol::{
    Offset,
    records::{Batches, validate},
};

use crate::{
    Error,
    disk::HeldFile,
    leader_epoch_cache::LeaderEpochCache,
    log::check_epoch,
    page_tracker::Residency,
    read_buffer::ReadBuffer,
    segment::corrupt,
    segment_file::{ReadMode, SegmentFile},
};

/// Whole, committed batches in a `.log` file. Their bytes never change, not even after this is
/// dropped: a deleted file is held open, and a truncation replaces the file with a copy.
///
/// Their pages may be evicted while a slow client reads the response. So the sender calls
/// [`FileRange::sendable`] before each send, and falls back on [`FileRange::read`].
#[derive(Debug)]
pub struct FileRange {
    pub(crate) log: Arc<SegmentFile>,
    pub(crate) held: Arc<dyn HeldFile>,
    pub(crate) positions: Range<u64>,
    /// From the first batch's base offset to the offset after the last batch.
    pub(crate) offsets: Range<Offset>,
    pub(crate) epochs: LeaderEpochCache,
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
        self.log.dir().ensure_online()?;
        let (position, size) = (self.positions.start, self.size_in_bytes());
        let mut buffer = ReadBuffer::with_size(size);
        let read = self.log.read_through(
            self.held.file(),
            ReadMode::Blocking,
            &mut buffer[..size],
            position,
        )?;
        let bytes = buffer.into_bytes(0..read.expect("a blocking read always completes"));
        self.verify(&bytes).map_err(|reason| {
            self.log.pages().forget_from(position);
            corrupt(&self.log, position, &reason)
        })?;
        Ok(bytes)
    }

    /// Whether dropping this may wait for the device, because its file was removed meanwhile.
    #[must_use]
    pub fn is_unlinked(&self) -> bool {
        self.held.is_unlinked()
    }

    fn verify(&self, bytes: &[u8]) -> Result<(), String> {
        let (mut size, mut next_offset) = (0, self.offsets.start);
        for batch in Batches::new(bytes) {
            let (header, batch) = batch.map_err(|error| error.to_string())?;
            validate(batch).map_err(|error| error.to_string())?;
            check_epoch(&self.epochs, &header)?;
            if header.base_offset < next_offset || (size == 0 && header.base_offset != next_offset)
            {
                break;
            }
            (size, next_offset) = (size + batch.len(), header.next_offset());
        }
        match (size, next_offset) == (self.size_in_bytes(), self.offsets.end) {
            true => Ok(()),
            false => Err(format!(
                "the batches no longer have the offsets {}..{}",
                self.offsets.start, self.offsets.end
            )),
        }
    }
}
