//! Fatal faults that openraft would not notice, such as a panic in a task that the quorum needs.
//!
//! If the task that applies entries panics, openraft's core keeps waiting for it forever. Such work
//! therefore runs under a [`PanicGuard`].

use std::sync::OnceLock;

use tokio::sync::Notify;

use crate::Error;

/// Holds the first fatal fault. It is never cleared.
#[derive(Debug, Default)]
pub(crate) struct Alarm {
    raised: OnceLock<Error>,
    changed: Notify,
}

impl Alarm {
    /// Returns a guard that raises a fault if it is dropped by a panic. `place` names the work in
    /// the error.
    pub(crate) fn arm(&self, place: String) -> Armed<'_> {
        Armed { alarm: self, place }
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
    pub(crate) async fn raised(&self) -> Error {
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
pub(crate) struct Armed<'a> {
    alarm: &'a Alarm,
    place: String,
}

impl Drop for Armed<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = Error::Bug { place: std::mem::take(&mut self.place) };
            tracing::error!("{reason}");
            self.alarm.raise(reason);
        }
    }
}
