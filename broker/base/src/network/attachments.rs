//! The memory permit of a large response, and its records that are not in one buffer.
//!
//! A message holds records as `Bytes`. For other records it holds a placeholder, which the encoder
//! replaces.

use bytes::Bytes;
use storage::FileRange;

use super::{MemoryPermit, file_transfer::FileTransfer};

/// A piece of a response.
#[derive(Debug)]
pub enum Part {
    Bytes(Bytes),
    File(Box<FileTransfer>),
}

impl Part {
    /// The bytes that are still to be sent.
    pub fn len(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::File(transfer) => transfer.remaining(),
        }
    }

    /// Those of them that are in memory.
    pub fn bytes_in_memory(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::File(_) => 0,
        }
    }
}

impl From<FileRange> for Part {
    fn from(range: FileRange) -> Self {
        Self::File(Box::new(FileTransfer::new(range)))
    }
}

/// Everything that a response holds besides its message.
#[derive(Debug, Default)]
pub struct Attachments {
    /// Covers the records in memory. A part in a file has none.
    pub(super) permit: MemoryPermit,
    /// Each placeholder, whose content is its index here, and the parts that it stands for.
    records: Vec<(Bytes, Vec<Part>)>,
}

impl Attachments {
    pub fn new(permit: MemoryPermit) -> Self {
        Self { permit, records: Vec::new() }
    }

    /// Returns the placeholder for `parts`, which must occur once in the message.
    pub fn attach(&mut self, parts: Vec<Part>) -> Bytes {
        let placeholder = Bytes::copy_from_slice(&self.records.len().to_ne_bytes());
        self.records.push((placeholder.clone(), parts));
        placeholder
    }

    /// The bytes that the attached records add to the size of the message with its placeholders.
    pub fn added_bytes(&self) -> usize {
        let placeholders = self.records.len() * size_of::<usize>();
        self.parts().map(Part::len).sum::<usize>().saturating_sub(placeholders)
    }

    /// The bytes that are sent from files.
    pub fn file_bytes(&self) -> usize {
        self.parts().filter(|part| matches!(part, Part::File(_))).map(Part::len).sum()
    }

    /// The size of the parts that `bytes` stands for; `None` if it is no placeholder.
    pub(super) fn len_of(&self, bytes: &Bytes) -> Option<usize> {
        Some(self.records[self.index_of(bytes)?].1.iter().map(Part::len).sum())
    }

    /// Takes the parts that `bytes` stands for; `None` if it is no placeholder.
    pub(super) fn take(&mut self, bytes: &Bytes) -> Option<Vec<Part>> {
        let index = self.index_of(bytes)?;
        Some(std::mem::take(&mut self.records[index].1))
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        self.records.iter().flat_map(|(_, parts)| parts)
    }

    /// A placeholder is recognised by its address, so no data can pass for one.
    fn index_of(&self, bytes: &Bytes) -> Option<usize> {
        let index = usize::from_ne_bytes(bytes[..].try_into().ok()?);
        let (placeholder, _) = self.records.get(index)?;
        (placeholder.as_ptr() == bytes.as_ptr()).then_some(index)
    }
}
