//! Memory accounting for prefetched records.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// Counts the buffered response bytes from one broker.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadAhead(Arc<AtomicUsize>);

impl ReadAhead {
    /// Counts `bytes` until the returned guard is dropped.
    pub(super) fn reserve(&self, bytes: usize) -> Reservation {
        // Relaxed suffices: one task does the counting, and another can only drop the last guard.
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Reservation { counter: self.clone(), bytes }
    }

    /// The reserved bytes. A response counts in full until all its partitions are consumed, because
    /// they share one buffer.
    pub(super) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// The reservation for one response.
#[derive(Debug)]
pub(super) struct Reservation {
    counter: ReadAhead,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.counter.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_counts_until_dropped() {
        let memory = ReadAhead::default();
        let first = memory.reserve(5);
        let second = Arc::new(memory.reserve(7));
        assert_eq!(memory.bytes(), 12);
        drop(first);
        let shared = Arc::clone(&second);
        drop(second);
        assert_eq!(memory.bytes(), 7);
        drop(shared);
        assert_eq!(memory.bytes(), 0);
    }
}
