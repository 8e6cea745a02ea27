//! Iteration over consecutive batches in a buffer, such as a fetch response or part of a segment.

use crate::records::{BatchError, BatchHeader, HEADER_SIZE};

/// Iterates over concatenated batches: each one's header and all of its bytes.
///
/// A truncated last batch ends the iteration without an error, because a broker may end a fetch
/// response at any byte. An error also ends it, since the start of the next batch is then unknown.
/// CRCs are not verified.
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    rest: &'a [u8],
}

impl<'a> Batches<'a> {
    /// Creates an iterator over `bytes`, which must start at a batch boundary.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// The bytes not yet consumed. After the iteration, this is the truncated last batch, if any.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<(BatchHeader, &'a [u8]), BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.len() < HEADER_SIZE {
            return None;
        }
        let header = match BatchHeader::parse(self.rest) {
            Ok(header) => header,
            Err(error) => {
                self.rest = &[];
                return Some(Err(error));
            }
        };
        let (batch, rest) = self.rest.split_at_checked(header.size_in_bytes())?;
        self.rest = rest;
        Some(Ok((header, batch)))
    }
}
