//! Kafka's transaction index (`.txnindex`), which lists the aborted transactions that ended in a
//! segment.
//!
//! This broker writes no entries yet, and a missing file is equivalent to an empty one. An existing
//! file belongs to its segment: it is deleted with the segment, and the cleaner carries its entries
//! over.

/// The file extension.
pub(crate) const EXTENSION: &str = "txnindex";
