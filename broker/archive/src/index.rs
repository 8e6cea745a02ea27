//! The tree of a partition's spans. An append rewrites only its root, whose size is logarithmic in the history.

use protocol::Offset;

use crate::{Blob, Index, Span};

/// The number of spans in a node below the root.
pub const FANOUT: usize = 32;

impl Index {
    /// Appends a span of level 0 to a root. While the root then ends with [`FANOUT`] spans of one level, they move into a
    /// node of their own, which `store` writes.
    pub fn push(&mut self, span: Span, store: impl FnMut(&Self) -> Blob) {
        todo!("package store")
    }

    /// Drops the root's spans that end at or below the log start offset.
    pub fn trim(&mut self, start_offset: Offset) {
        todo!("package store")
    }

    /// The size of the batches in its spans.
    #[must_use]
    pub fn batch_bytes(&self) -> i64 {
        todo!("package store")
    }
}
