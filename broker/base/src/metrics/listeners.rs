//! The connection counters of each listener.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use protocol::sync::Mutex;

use super::Counter;

/// The listeners that accept connections, in the order in which they started.
#[derive(Debug, Default)]
pub struct Listeners(Mutex<Vec<Arc<ListenerMetrics>>>);

#[derive(Debug, Default)]
pub struct ListenerMetrics {
    pub name: String,
    /// The limit on open connections.
    limit: AtomicUsize,
    pub accepted: Counter,
    /// Connections that were closed at once, because their address was at its limit.
    pub refused: Counter,
    /// Connections that the node closed because of a request.
    pub failed: Counter,
    closed: Counter,
}

/// Counts a connection as open until it is dropped.
#[derive(Debug)]
pub(crate) struct OpenConnection(Arc<ListenerMetrics>);

impl Listeners {
    pub(crate) fn register(&self, name: &str) -> Arc<ListenerMetrics> {
        let listener = ListenerMetrics { name: name.to_owned(), ..Default::default() };
        let listener = Arc::new(listener);
        self.0.lock().push(Arc::clone(&listener));
        listener
    }

    pub fn all(&self) -> Vec<Arc<ListenerMetrics>> {
        self.0.lock().clone()
    }
}

impl ListenerMetrics {
    pub(crate) fn accept(self: &Arc<Self>) -> OpenConnection {
        self.accepted.increment();
        OpenConnection(Arc::clone(self))
    }

    pub fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    pub(crate) fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Ordering::Relaxed);
    }

    pub fn open(&self) -> u64 {
        let closed = self.closed.get();
        self.accepted.get().saturating_sub(closed)
    }
}

impl OpenConnection {
    pub(crate) fn record_failure(&self) {
        self.0.failed.increment();
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.closed.increment();
    }
}
