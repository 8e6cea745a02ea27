//! Fatal faults that openraft would not notice, such as a panic in a task that the quorum needs.
//!
//! If the task that applies entries panics, openraft's core keeps waiting for it forever. Such work
//! therefore runs under a [`PanicGuard`].

use std::sync::OnceLock;

use tokio::sync::Notify;

use crate::Error;

/// Holds the first fatal fault. It is never cleared.
#[derive(Debug, Default)]
pub(crate) struct FaultHandler {
    raised: OnceLock<Error>,
    changed: Notify,
}

impl FaultHandler {
    /// Returns a guard that raises a fault if it is dropped by a panic. `place` names the work in
    /// the error.
    pub(crate) fn panic_guard(&self, place: String) -> PanicGuard<'_> {
        PanicGuard { fault_handler: self, place }
    }

    /// Raises a fatal fault. Only the first one is kept.
    pub(crate) fn raise(&self, reason: Error) {
        let _ = self.raised.set(reason);
        self.changed.notify_waiters();
    }

    /// The fault, if one was raised.
    pub(crate) fn reason(&self) -> Option<&Error> {
        self.raised.get()
    }

    /// Waits until a fault is raised.
    pub(crate) async fn wait_for_fault(&self) -> Error {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            if let Some(reason) = self.reason() {
                return reason.clone();
            }
            changed.await;
        }
    }
}

/// Raises a fault when dropped during a panic.
#[derive(Debug)]
pub(crate) struct PanicGuard<'a> {
    fault_handler: &'a FaultHandler,
    place: String,
}

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = Error::Bug { place: std::mem::take(&mut self.place) };
            tracing::error!("{reason}");
            self.fault_handler.raise(reason);
        }
    }
}
