//! Reads the batches of one replica in order, verifies their CRCs, and summarizes them.
//!
//! After an unclean shutdown the last segment may end in a torn write, which Kafka's recovery would
//! truncate. It is left out here too, unless a batch follows it: then it is corruption, and
//! truncating would lose records.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _},
    os::unix::fs::FileExt as _,
    path::PathBuf,
    time::UNIX_EPOCH,
};

use protocol::{
    Offset, Timestamp, TopicPartition,
    records::{BatchError, BatchHeader, Crc32c, HEADER_SIZE, LOG_OVERHEAD},
};
use storage::read_marker;

use crate::{Error, Problem, Progress, error::at, log_summary::LogSummary, source::Replica};

const READ_BYTES: usize = 256 << 10;

/// The largest control batch that is decoded. A transaction marker has 78 bytes.
const CONTROL_BYTES_MAX: usize = 64 << 10;

/// The position of the magic byte in all formats, and the start of the CRC's range in format v2.
const MAGIC_AT: usize = 16;
const CHECKED_FROM: usize = 21;

/// The length of an empty message of format v0.
const OLD_MESSAGE_BYTES_MIN: u64 = 14;

#[derive(Debug)]
pub(crate) struct BatchReader<'a> {
    partition: &'a TopicPartition,
    replica: &'a Replica,
    progress: &'a Progress,
    /// Whether [`Self::bytes`] holds every batch, and not only control batches.
    keeps_batches: bool,
    segment: Option<OpenSegment>,
    summary: LogSummary,
    bytes: Vec<u8>,
}

#[derive(Debug)]
struct OpenSegment {
    path: PathBuf,
    file: BufReader<File>,
    /// The position of the next batch.
    position: u64,
    size: u64,
}

/// Why the bytes at a position are no batch.
enum Invalid {
    OldFormat(u8),
    Batch(BatchError),
}

impl<'a> BatchReader<'a> {
    pub(crate) fn new(
        partition: &'a TopicPartition,
        replica: &'a Replica,
        progress: &'a Progress,
    ) -> Self {
        let (summary, bytes) = (LogSummary::default(), Vec::new());
        Self { partition, replica, progress, keeps_batches: false, segment: None, summary, bytes }
    }

    /// Keeps each batch in memory. Only for a log that was verified, since a corrupt length could
    /// claim a whole segment.
    pub(crate) fn keeping_batches(self) -> Self {
        Self { keeps_batches: true, ..self }
    }

    /// The last batch, after [`Self::keeping_batches`].
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn into_summary(self) -> LogSummary {
        self.summary
    }

    /// The next batch; `None` at the end of the log.
    pub(crate) fn next(&mut self) -> Result<Option<BatchHeader>, Error> {
        while self.segment.as_ref().is_none_or(|segment| segment.position == segment.size) {
            if !self.open_next_segment()? {
                return Ok(None);
            }
        }
        let segment = self.segment.as_mut().expect("a segment is open");
        let read = segment.read_batch(&mut self.bytes, self.keeps_batches);
        let header = match read.map_err(at(&segment.path))? {
            Ok(header) => header,
            Err(invalid) => return self.end_at(invalid).map(|()| None),
        };
        let marker = read_marker(&header, &self.bytes).map_err(|error| self.corrupt(&error))?;
        let added = self.summary.add(&header, marker.is_some());
        added.map_err(|reason| self.corrupt(&reason))?;
        let size = header.size_in_bytes() as u64;
        self.segment.as_mut().expect("a segment is open").position += size;
        self.progress.advance(size)?;
        Ok(Some(header))
    }

    fn open_next_segment(&mut self) -> Result<bool, Error> {
        let Some(next) = self.replica.files.segments.get(self.summary.segments.len()) else {
            self.segment = None;
            return Ok(false);
        };
        let path = self.replica.segment_path(next.base_offset);
        let file = File::open(&path).map_err(at(&path))?;
        let capacity = usize::try_from(next.size).map_or(READ_BYTES, |size| size.min(READ_BYTES));
        let file = BufReader::with_capacity(capacity, file);
        self.segment = Some(OpenSegment { path, file, position: 0, size: next.size });
        let modified = next.modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let modified = Timestamp(i64::try_from(modified).unwrap_or(i64::MAX));
        let begun = self.summary.begin_segment(next.base_offset, modified);
        begun.map_err(|reason| self.corrupt(&reason))?;
        Ok(true)
    }

    /// Ends the log at invalid bytes if they are a torn write, and fails otherwise.
    fn end_at(&mut self, invalid: Invalid) -> Result<(), Error> {
        let segment = self.segment.as_ref().expect("a segment is open");
        let error = match invalid {
            Invalid::Batch(error) => error,
            Invalid::OldFormat(magic) => {
                let (partition, path) = (self.partition.clone(), segment.path.clone());
                return Err(Problem::OldFormat { partition, path, magic }.into());
            }
        };
        let is_last = self.summary.segments.len() == self.replica.files.segments.len();
        let end_offset = self.summary.end_offset().expect("a segment is open");
        if self.replica.was_closed_cleanly
            || !is_last
            || segment.has_later_batch(end_offset).map_err(at(&segment.path))?
        {
            return Err(self.corrupt(&error));
        }
        self.summary.torn_bytes = segment.size - segment.position;
        self.segment = None;
        Ok(())
    }

    fn corrupt(&self, reason: &dyn ToString) -> Error {
        let OpenSegment { path, position, .. } = self.segment.as_ref().expect("a segment is open");
        let (partition, reason) = (self.partition.clone(), reason.to_string());
        Problem::Corrupt { partition, path: path.clone(), position: *position, reason }.into()
    }
}

impl OpenSegment {
    /// Reads one batch. `bytes` gets its header, and the rest if it is kept.
    fn read_batch(
        &mut self,
        bytes: &mut Vec<u8>,
        keeps_batch: bool,
    ) -> io::Result<Result<BatchHeader, Invalid>> {
        let left = usize::try_from(self.size - self.position).unwrap_or(usize::MAX);
        bytes.resize(HEADER_SIZE.min(left), 0);
        self.file.read_exact(bytes)?;
        if let Some(magic) = old_format(bytes, left as u64) {
            return Ok(Err(Invalid::OldFormat(magic)));
        }
        let header = match BatchHeader::parse(bytes) {
            Ok(header) => header,
            Err(error) => return Ok(Err(Invalid::Batch(error))),
        };
        let needed = header.size_in_bytes();
        if needed > left {
            return Ok(Err(Invalid::Batch(BatchError::Truncated { needed, left })));
        }
        let is_kept =
            keeps_batch || (header.attributes.is_control() && needed <= CONTROL_BYTES_MAX);
        let mut crc = Crc32c::default();
        crc.update(&bytes[CHECKED_FROM..]);
        let mut unread = needed - HEADER_SIZE;
        while unread > 0 {
            let buffered = self.file.fill_buf()?;
            let chunk = &buffered[..unread.min(buffered.len())];
            if chunk.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            crc.update(chunk);
            if is_kept {
                bytes.extend_from_slice(chunk);
            }
            let len = chunk.len();
            self.file.consume(len);
            unread -= len;
        }
        let (stored, computed) = (header.crc, crc.value());
        Ok(match stored == computed {
            true => Ok(header),
            false => Err(Invalid::Batch(BatchError::Crc { stored, computed })),
        })
    }

    /// Whether the header of a batch after `end_offset` follows the current position.
    fn has_later_batch(&self, end_offset: Offset) -> io::Result<bool> {
        let mut window = Vec::new();
        for start in (self.position + 1..self.size).step_by(READ_BYTES) {
            let left = usize::try_from(self.size - start).unwrap_or(usize::MAX);
            window.resize(left.min(READ_BYTES + HEADER_SIZE), 0);
            self.file.get_ref().read_exact_at(&mut window, start)?;
            if contains_header(&window, end_offset) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The magic byte, if the bytes start a message of format v0 or v1 that fits in `left` bytes.
fn old_format(bytes: &[u8], left: u64) -> Option<u8> {
    let magic = *bytes.get(MAGIC_AT).filter(|magic| **magic < 2)?;
    let length = u64::from(u32::from_be_bytes(*bytes[..LOG_OVERHEAD].last_chunk()?));
    (OLD_MESSAGE_BYTES_MIN..=left - LOG_OVERHEAD as u64).contains(&length).then_some(magic)
}

/// Whether the bytes hold, at any position, the header of a batch that may follow `end_offset` in
/// the same segment.
fn contains_header(bytes: &[u8], end_offset: Offset) -> bool {
    let candidates = bytes.windows(HEADER_SIZE).filter(|header| header[MAGIC_AT] == 2);
    let mut headers = candidates.filter_map(|header| BatchHeader::parse(header).ok());
    headers.any(|header| (1..=i64::from(i32::MAX)).contains(&(header.base_offset.0 - end_offset.0)))
}

#[cfg(test)]
mod tests {
    use protocol::records::{BatchBuilder, BatchOptions};

    use super::*;

    #[test]
    fn zeros_of_a_preallocated_segment_are_no_old_message() {
        let mut bytes = [0; HEADER_SIZE];
        assert_eq!(old_format(&bytes, 1000), None);
        (bytes[11], bytes[MAGIC_AT]) = (22, 1);
        assert_eq!(old_format(&bytes[..34], 34), Some(1));
        assert_eq!(old_format(&bytes[..33], 33), None);
        assert_eq!(old_format(&bytes[..5], 5), None);
    }

    #[test]
    fn later_batch_is_found_at_any_position() {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(1), None, Some(b"value"), &[]);
        let batch = builder.finish(&BatchOptions { base_offset: Offset(8), ..Default::default() });
        let bytes = [&[2; 77][..], &batch].concat();
        assert!(contains_header(&bytes, Offset(7)));
        assert!(!contains_header(&bytes, Offset(8)));
        assert!(!contains_header(&[0; 500], Offset(7)));
    }
}
