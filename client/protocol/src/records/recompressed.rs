//! In-memory recompression of a batch. The encoded records are unchanged.

use crate::records::{Batch, BatchHeader, Compression, compress, rewrite::assemble};

impl Batch {
    /// This batch, compressed with `compression`. A level of `None` is the codec's default.
    ///
    /// # Panics
    /// If the batch exceeds 2 GiB, which the decompression limits prevent.
    #[must_use]
    pub fn recompressed(&self, compression: Compression, level: Option<i32>) -> Vec<u8> {
        let header = self.header();
        let records = compress(compression, level, self.bytes());
        let attributes = header.attributes.with_compression(compression);
        assemble(&BatchHeader { attributes, ..*header }, &records)
    }
}
