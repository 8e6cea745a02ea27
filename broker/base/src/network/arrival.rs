//! Tells when a connection's requests arrived, so that those of different connections can be ordered.
//!
//! The time of reading would not do: on a busy node, a task may run later than one that was woken after
//! it. The I/O driver wakes tasks in the order in which their sockets became readable, so the clock is
//! read in the waker.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Wake, Waker},
};

use protocol::sync::Mutex;
use tokio::time::Instant;

/// Watches the first read of each frame.
pub(super) struct Arrival {
    waker: Arc<TimedWaker>,
    /// Whether the last read found the stream empty.
    was_empty: bool,
    backlog_since: Instant,
}

/// Passes a wake-up on to the task, and notes its time.
struct TimedWaker(Mutex<Waiting>);

struct Waiting {
    task: Waker,
    /// The first wake-up since the last poll.
    woken_at: Option<Instant>,
}

impl Arrival {
    pub(super) fn new() -> Self {
        let waiting = Waiting { task: Waker::noop().clone(), woken_at: None };
        Self {
            waker: Arc::new(TimedWaker(Mutex::new(waiting))),
            was_empty: true,
            backlog_since: Instant::now(),
        }
    }

    /// When the stream last turned from empty to readable. It never decreases.
    pub(super) fn backlog_since(&self) -> Instant {
        self.backlog_since
    }

    /// Awaits the first read of a frame. A cancelled call still notes the wake-up, for the next call.
    pub(super) async fn watch<T>(&mut self, reading: impl Future<Output = T>) -> T {
        let mut reading = pin!(reading);
        poll_fn(|cx| {
            let woken_at = self.waker.register(cx.waker());
            let waker = Waker::from(Arc::clone(&self.waker));
            let poll = reading.as_mut().poll(&mut Context::from_waker(&waker));

            if self.was_empty && poll.is_ready() {
                self.backlog_since = woken_at.unwrap_or_else(Instant::now);
            }
            self.was_empty = poll.is_pending();
            poll
        })
        .await
    }
}

impl TimedWaker {
    /// Sets the task to wake, and takes the time of the first wake-up since the last call.
    fn register(&self, task: &Waker) -> Option<Instant> {
        let mut waiting = self.0.lock();
        waiting.task.clone_from(task);
        waiting.woken_at.take()
    }
}

impl Wake for TimedWaker {
    fn wake(self: Arc<Self>) {
        let task = {
            let mut waiting = self.0.lock();
            waiting.woken_at.get_or_insert_with(Instant::now);
            waiting.task.clone()
        };
        task.wake();
    }
}
