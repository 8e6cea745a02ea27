//! The batches that a fetch returns for one partition.

use base::network::Part;
use bytes::Bytes;
use protocol::{Offset, records::Batches};
use storage::Fetched;

/// Whole batches, as stored.
#[derive(Debug)]
pub enum StoredBatches {
    /// The result of a read into memory. It may be empty.
    Buffer(Bytes),
    /// Batches that were not copied. The first one has records.
    Parts { parts: Vec<Part>, next_offset: Offset },
    /// No batches, because the first has this size, for which the read has reserved no memory.
    TooLarge(usize),
}

impl StoredBatches {
    pub fn size_in_bytes(&self) -> usize {
        match self {
            Self::Buffer(bytes) => bytes.len(),
            Self::Parts { parts, .. } => parts.iter().map(Part::len).sum(),
            Self::TooLarge(_) => 0,
        }
    }

    /// The size without the batches that are still in their file.
    pub fn bytes_in_memory(&self) -> usize {
        match self {
            Self::Parts { parts, .. } => parts.iter().map(Part::bytes_in_memory).sum(),
            Self::Buffer(_) | Self::TooLarge(_) => self.size_in_bytes(),
        }
    }

    /// The size of a first batch that must have its memory reserved before it is read.
    pub fn too_large(&self) -> Option<usize> {
        match self {
            Self::TooLarge(bytes) => Some(*bytes),
            Self::Buffer(_) | Self::Parts { .. } => None,
        }
    }

    /// The offset after the last batch, if there is one.
    pub fn next_offset(&self) -> Option<Offset> {
        match self {
            Self::Buffer(bytes) => {
                let (last, _) = Batches::new(bytes).map_while(Result::ok).last()?;
                Some(last.next_offset())
            }
            Self::Parts { next_offset, .. } => Some(*next_offset),
            Self::TooLarge(_) => None,
        }
    }

    /// The offset after the last batch, if there are batches and compaction has emptied all of them.
    pub fn end_if_all_empty(&self) -> Option<Offset> {
        let Self::Buffer(bytes) = self else { return None };
        let mut headers = Batches::new(bytes).map_while(Result::ok).map(|(header, _)| header);
        let first = headers.next().filter(|first| first.record_count == 0)?;
        headers.try_fold(first.next_offset(), |_, header| {
            (header.record_count == 0).then(|| header.next_offset())
        })
    }
}

impl Default for StoredBatches {
    fn default() -> Self {
        Self::Buffer(Bytes::new())
    }
}

impl From<Fetched> for StoredBatches {
    fn from(fetched: Fetched) -> Self {
        match fetched {
            Fetched::Bytes(bytes) => Self::Buffer(bytes),
            Fetched::File(range) => {
                Self::Parts { next_offset: range.next_offset(), parts: vec![range.into()] }
            }
            Fetched::TooLarge(bytes) => Self::TooLarge(bytes),
        }
    }
}
