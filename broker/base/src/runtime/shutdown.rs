//! Shutdown signals.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Poll, Waker},
};

use tokio::sync::Notify;

/// A one-shot signal. Each task holds a clone, and any clone can request it.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    inner: Arc<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    requested: AtomicBool,
    wake: Notify,
}

impl Shutdown {
    pub fn request(&self) {
        self.inner.requested.store(true, Ordering::SeqCst);
        self.inner.wake.notify_waiters();
    }

    pub fn is_requested(&self) -> bool {
        self.inner.requested.load(Ordering::SeqCst)
    }

    /// Waits until shutdown is requested. All connections wait for one signal, so only the first poll
    /// by a task takes the signal's lock.
    pub async fn requested(&self) {
        // Created before the flag is read, so that a request between the two is not missed.
        let mut woken = pin!(self.inner.wake.notified());
        let mut registered: Option<Waker> = None;
        poll_fn(|cx| match &registered {
            _ if self.is_requested() => Poll::Ready(()),
            Some(waker) if waker.will_wake(cx.waker()) => Poll::Pending,
            _ => {
                registered = Some(cx.waker().clone());
                woken.as_mut().poll(cx)
            }
        })
        .await;
    }
}

/// The signals of a node's shutdown, in the order in which they are requested.
#[derive(Clone, Debug, Default)]
pub struct ShutdownPhases {
    /// Controlled shutdown: the broker serves until the controller has moved its leaderships.
    pub controlled: Shutdown,
    /// No new requests are read; those in progress finish.
    pub draining: Shutdown,
    /// All connections have ended, and the logs are about to be closed.
    pub closing: Shutdown,
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn request_wakes_the_task_that_polled_last() {
        let shutdown = Shutdown::default();
        let signal = shutdown.clone();
        let mut waiting = Box::pin(async move { signal.requested().await });
        assert!((&mut waiting).now_or_never().is_none());
        let task = tokio::spawn(waiting);
        tokio::task::yield_now().await;
        shutdown.request();
        task.await.unwrap();
        assert!(shutdown.requested().now_or_never().is_some());
    }
}
