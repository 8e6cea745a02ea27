//! Limits the processor time that handshakes take from established connections.
//!
//! A permit covers one step of a handshake, from the arrival of a peer's message to the reply, and
//! not the wait for the peer. Peers that stall therefore keep nobody out.

use std::{
    num::NonZero,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use tokio::sync::{Notify, Semaphore};

#[derive(Debug)]
pub(crate) struct Pacer {
    steps: Semaphore,
    /// Limits the first steps that queue for `steps`, so that a started handshake finishes before
    /// its deadline however many new ones wait.
    first_steps: Semaphore,
}

impl Default for Pacer {
    /// Leaves half of the processors to other work.
    fn default() -> Self {
        Self::new(std::thread::available_parallelism().map_or(1, NonZero::get).div_ceil(2))
    }
}

#[derive(Default)]
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl Pacer {
    fn new(steps_max: usize) -> Self {
        Self { steps: Semaphore::new(steps_max), first_steps: Semaphore::new(steps_max) }
    }

    /// Runs a handshake, polling it only with a permit.
    pub(crate) async fn run<F: Future>(&self, handshake: F) -> F::Output {
        let mut handshake = pin!(handshake);
        let wakeup = Arc::new(Wakeup::default());
        let waker = Waker::from(Arc::clone(&wakeup));
        let mut first_step = Some(self.first_steps.acquire().await);
        loop {
            let step = self.steps.acquire().await;
            // The worker first runs its other ready tasks and polls for I/O.
            tokio::task::yield_now().await;
            let polled = handshake.as_mut().poll(&mut Context::from_waker(&waker));
            drop((step, first_step.take()));
            match polled {
                Poll::Ready(output) => return output,
                Poll::Pending => wakeup.0.notified().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn stalled_handshakes_hold_no_permit() {
        let pacer = Arc::new(Pacer::new(1));
        for _ in 0..10 {
            let pacer = Arc::clone(&pacer);
            tokio::spawn(async move { pacer.run(std::future::pending::<()>()).await });
        }
        tokio::task::yield_now().await;
        let two_steps = async {
            tokio::task::yield_now().await;
            "done"
        };
        assert_eq!(pacer.run(two_steps).await, "done");
    }

    #[tokio::test]
    async fn other_tasks_run_between_the_steps_of_a_flood() {
        let (pacer, done) = (Arc::new(Pacer::new(1)), Arc::new(AtomicUsize::new(0)));
        for _ in 0..200 {
            let (pacer, done) = (Arc::clone(&pacer), Arc::clone(&done));
            let handshake = async move { done.fetch_add(1, Ordering::Relaxed) };
            tokio::spawn(async move { pacer.run(handshake).await });
        }
        let mut seen = 0;
        while seen < 200 {
            tokio::task::yield_now().await;
            let now = done.load(Ordering::Relaxed);
            assert!(now - seen <= 2, "{} handshakes ran in a row", now - seen);
            seen = now;
        }
    }
}
