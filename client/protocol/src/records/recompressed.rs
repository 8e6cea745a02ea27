//! A batch as another codec stores it. Its records' bytes stay as they are: only what is around them
//! changes.

use crate::records::{Batch, BatchHeader, Compression, compress, rewrite::assemble};

impl Batch {
    /// This batch, compressed with that codec. `None` is the codec's default level.
    ///
    /// # Panics
    /// If the batch gets beyond 2 GiB: no limit of a decompressed batch is as high.
    #[must_use]
    pub fn recompressed(&self, compression: Compression, level: Option<i32>) -> Vec<u8> {
        let header = self.header();
        let records = compress(compression, level, self.bytes());
        let attributes = header.attributes.with_compression(compression);
        assemble(&BatchHeader { attributes, ..*header }, &records)
    }
}
