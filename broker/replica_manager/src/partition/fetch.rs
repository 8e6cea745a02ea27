//! The read path: the records and offsets of Fetch and ListOffsets, and the fetches that wait for more.

pub(super) mod list_offsets;
pub(super) mod read;
pub(super) mod read_ahead;
pub(super) mod records;
