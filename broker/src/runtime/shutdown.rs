//! Shutdown signals.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::sync::Notify;

/// A one-shot signal. Each task holds a clone, and any clone can request it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shutdown {
    inner: Arc<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    requested: AtomicBool,
    wake: Notify,
}

impl Shutdown {
    pub(crate) fn request(&self) {
        self.inner.requested.store(true, Ordering::SeqCst);
        self.inner.wake.notify_waiters();
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.inner.requested.load(Ordering::SeqCst)
    }

    /// Waits until shutdown is requested.
    pub(crate) async fn requested(&self) {
        let woken = self.inner.wake.notified();
        tokio::pin!(woken);
        // Register before reading the flag, so that a request between the two is not missed.
        woken.as_mut().enable();
        if !self.is_requested() {
            woken.await;
        }
    }
}

/// The signals of a node's shutdown, in the order in which they are requested.
#[derive(Clone, Debug, Default)]
pub(crate) struct ShutdownPhases {
    /// Controlled shutdown: the broker serves until the controller has moved its leaderships.
    pub(crate) controlled: Shutdown,
    /// No new requests are read; those in progress finish.
    pub(crate) draining: Shutdown,
    /// All connections have ended, and the logs are about to be closed.
    pub(crate) closing: Shutdown,
}
