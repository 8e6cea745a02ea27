//! The read path: the records and offsets of Fetch and ListOffsets, and the fetches that wait for more.

pub(super) mod list_offsets;
pub(super) mod read;
pub(super) mod read_ahead;
pub(super) mod records;
pub(super) mod session_watch;
pub(super) mod stored_batches;
pub(super) mod tail_cache;
pub(super) mod uncommitted_sizes;
pub(super) mod waiter;
