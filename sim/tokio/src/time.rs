//! Simulated timers that wake a task only when tokio's would.
//!
//! Madsim's `Sleep` adds a timer in every poll, and cancels none. Those spurious wakeups would hide
//! a future that fails to register its waker.

use std::{
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Wake, Waker},
};

use madsim_tokio::time as simulated;
pub use simulated::{Duration, Instant, advance, error};

/// Waits until `duration` has elapsed.
pub fn sleep(duration: Duration) -> Sleep {
    Sleep { inner: simulated::sleep(duration), timer: None }
}

/// Waits until `deadline`.
pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep { inner: simulated::sleep_until(deadline), timer: None }
}

/// Limits the time of a future. A result that is ready at the deadline wins.
pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    Timeout { future, sleep: sleep(duration) }
}

/// Like [`timeout`], with a deadline.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    Timeout { future, sleep: sleep_until(deadline) }
}

/// The waker of one madsim timer. It has the task's waker until the timer fires or is cancelled.
#[derive(Debug)]
struct Timer(Mutex<Option<Waker>>);

impl Timer {
    fn task(&self) -> MutexGuard<'_, Option<Waker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for Timer {
    fn wake(self: Arc<Self>) {
        let task = self.task().take();
        task.into_iter().for_each(Waker::wake);
    }
}

/// The future of [`sleep`] and [`sleep_until`].
#[derive(Debug)]
#[must_use = "a future does nothing unless it is polled"]
pub struct Sleep {
    inner: simulated::Sleep,
    timer: Option<Arc<Timer>>,
}

impl Sleep {
    /// The time at which the future completes.
    pub fn deadline(&self) -> Instant {
        self.inner.deadline()
    }

    /// Moves the deadline. A waiting task is woken at the new one.
    pub fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        Pin::new(&mut self.inner).reset(deadline);
        if let Some(task) = self.cancel()
            && self.poll(&mut Context::from_waker(&task)).is_ready()
        {
            task.wake();
        }
    }

    /// Returns the waker of the task that was waiting.
    fn cancel(&mut self) -> Option<Waker> {
        self.timer.take()?.task().take()
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.inner.is_elapsed() {
            self.cancel();
            return Poll::Ready(());
        }
        if let Some(timer) = &self.timer
            && let Some(task) = &mut *timer.task()
        {
            task.clone_from(cx.waker());
            return Poll::Pending;
        }
        let timer = Arc::new(Timer(Mutex::new(Some(cx.waker().clone()))));
        self.timer = Some(Arc::clone(&timer));
        Pin::new(&mut self.inner).poll(&mut Context::from_waker(&timer.into()))
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.cancel();
    }
}

pin_project_lite::pin_project! {
    /// The future of [`timeout`] and [`timeout_at`].
    #[derive(Debug)]
    #[must_use = "a future does nothing unless it is polled"]
    pub struct Timeout<F> {
        #[pin]
        future: F,
        #[pin]
        sleep: Sleep,
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, error::Elapsed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        match this.future.poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => this.sleep.poll(cx).map(|()| Err(error::Elapsed)),
        }
    }
}
