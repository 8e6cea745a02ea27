//! The callback through which a log replays its producer state.

use protocol::{ProducerStateEntry, records::BatchHeader};

/// Rebuilds producer state while a log is opened. It receives at most one snapshot, then the
/// headers of all later batches, in order.
pub trait Replay {
    /// Loads the entries of a producer snapshot.
    fn snapshot(&mut self, entries: Vec<ProducerStateEntry>);
    /// Applies a batch after the snapshot. Control batches and batches without a producer id are
    /// included.
    fn batch(&mut self, header: &BatchHeader);
}

/// Ignores the producer state.
impl Replay for () {
    fn snapshot(&mut self, _: Vec<ProducerStateEntry>) {}
    fn batch(&mut self, _: &BatchHeader) {}
}
