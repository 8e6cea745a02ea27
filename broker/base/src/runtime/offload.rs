//! Moves work that grows with users' data off the async workers.
//!
//! A future runs inside [`movable`], and awaits [`leave_worker`] before long work. It then continues on
//! the blocking pool until it next waits for something, and resumes on a worker. The work can borrow
//! from the future, and nothing that waits occupies a thread.
//!
//! A simulation has no threads. There, long work stays in place and may take simulated time.

use std::{
    cell::Cell,
    future::poll_fn,
    ops::ControlFlow,
    task::{Context, Poll, Waker},
};

use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;

use super::blocking;

/// The limit on the items, such as partitions, that a worker processes in one piece.
const ITEMS_ON_WORKER_MAX: usize = 1000;

/// The limits on the threads of each [`Lane`]. The first is Kafka's `group.coordinator.threads`.
const COORDINATOR_THREADS_MAX: usize = 4;
const LISTING_THREADS_MAX: usize = 2;
const LARGE_REQUEST_THREADS_MAX: usize = 2;
const MANY_PARTITIONS_THREADS_MAX: usize = 2;
const REPLICATION_THREADS_MAX: usize = 2;

/// A kind of long work. Each has its own threads and its own queue, in order of arrival, so that a
/// flood of one kind neither delays the others nor takes the CPUs from the workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Work under the lock of a coordinator's shard.
    Coordinators,
    /// Building and encoding a response that can be far larger than its request.
    Listings,
    /// Decoding and checking a large request.
    LargeRequests,
    /// Decoding a request on the path of records that names very many partitions, and encoding its
    /// response.
    ManyPartitions,
    /// The same for a follower's request, or for transaction markers.
    Replication,
}

impl Lane {
    /// The limits protect the CPUs, so all nodes of a process share them.
    fn threads(self) -> &'static Semaphore {
        static COORDINATORS: Semaphore = Semaphore::const_new(COORDINATOR_THREADS_MAX);
        static LISTINGS: Semaphore = Semaphore::const_new(LISTING_THREADS_MAX);
        static LARGE_REQUESTS: Semaphore = Semaphore::const_new(LARGE_REQUEST_THREADS_MAX);
        static MANY_PARTITIONS: Semaphore = Semaphore::const_new(MANY_PARTITIONS_THREADS_MAX);
        static REPLICATION: Semaphore = Semaphore::const_new(REPLICATION_THREADS_MAX);

        match self {
            Self::Coordinators => &COORDINATORS,
            Self::Listings => &LISTINGS,
            Self::LargeRequests => &LARGE_REQUESTS,
            Self::ManyPartitions => &MANY_PARTITIONS,
            Self::Replication => &REPLICATION,
        }
    }
}

/// Where the future that this thread polls is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// Outside of [`movable`].
    Fixed,
    Worker,
    /// On a worker, and waiting to be moved.
    Leaving(Lane),
    Pool,
}

thread_local! {
    static PLACE: Cell<Place> = const { Cell::new(Place::Fixed) };
}

/// Restores the thread's place after a poll, also one that panics.
struct PreviousPlace(Place);

impl Drop for PreviousPlace {
    fn drop(&mut self) {
        PLACE.set(self.0);
    }
}

/// Runs a future that may call [`leave_worker`].
pub async fn movable<T: Send + 'static>(mut future: BoxFuture<'static, T>) -> T {
    loop {
        let lane = match poll_fn(|cx| poll_in_place(&mut future, cx)).await {
            ControlFlow::Break(output) => return output,
            ControlFlow::Continue(lane) => lane,
        };

        let thread = lane.threads().acquire().await.expect("the semaphore is never closed");
        let polling = blocking::run(move || {
            let _thread = thread;
            let _previous = PreviousPlace(PLACE.replace(Place::Pool));
            // A pending future is next polled on a worker, where it registers the task's waker.
            let poll = future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            match poll {
                Poll::Ready(output) => ControlFlow::Break(output),
                Poll::Pending => ControlFlow::Continue(future),
            }
        });
        future = match polling.await {
            ControlFlow::Break(output) => return output,
            ControlFlow::Continue(pending) => pending,
        };
    }
}

/// Polls a future on this thread. Ready with its output, or with the lane that it waits for.
fn poll_in_place<T>(
    future: &mut BoxFuture<'static, T>,
    cx: &mut Context<'_>,
) -> Poll<ControlFlow<T, Lane>> {
    // An enclosing future may have moved already.
    let place = if PLACE.get() == Place::Pool { Place::Pool } else { Place::Worker };
    let _previous = PreviousPlace(PLACE.replace(place));

    let poll = future.as_mut().poll(cx);
    match (poll, PLACE.get()) {
        (Poll::Ready(output), _) => Poll::Ready(ControlFlow::Break(output)),
        (Poll::Pending, Place::Leaving(lane)) => Poll::Ready(ControlFlow::Continue(lane)),
        (Poll::Pending, _) => Poll::Pending,
    }
}

/// Continues on the blocking pool, until the caller next waits. It does nothing there, or outside of
/// [`movable`].
pub async fn leave_worker(lane: Lane) {
    if let Some(delay) = blocking::simulated_long_work() {
        return delay.await;
    }

    let moving = poll_fn(|cx| match PLACE.get() {
        Place::Fixed | Place::Pool => Poll::Ready(()),
        Place::Worker | Place::Leaving(_) => {
            PLACE.set(Place::Leaving(lane));
            // A combinator such as `FuturesUnordered` polls only the futures that were woken.
            cx.waker().wake_by_ref();
            Poll::Pending
        }
    });
    moving.await;
}

/// Gives the lane's thread to the next in its queue. For a loop that might not wait otherwise.
pub async fn return_to_worker() {
    let moving = poll_fn(|cx| {
        if PLACE.get() != Place::Pool {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    });
    moving.await;
}

/// Whether parts with these numbers of items are too much for a worker. It stops counting once they are.
pub fn is_large(parts: impl IntoIterator<Item = usize>) -> bool {
    let mut total = 0_usize;
    parts.into_iter().any(|items| {
        total = total.saturating_add(items);
        total > ITEMS_ON_WORKER_MAX
    })
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, thread, time::Duration};

    use futures_util::{StreamExt as _, stream::FuturesUnordered};
    use tokio::{sync::oneshot, time::sleep};

    use super::*;

    #[tokio::test]
    async fn future_runs_on_the_pool_until_it_waits() {
        let worker = thread::current().id();
        let is_on_worker = move || thread::current().id() == worker;
        let (wake, woken) = oneshot::channel();

        let places = movable(Box::pin(async move {
            let mut places = vec![is_on_worker()];
            leave_worker(Lane::Coordinators).await;
            places.push(is_on_worker());

            return_to_worker().await;
            places.push(is_on_worker());

            // The receiver is first polled on the pool, and must still wake the task.
            leave_worker(Lane::Coordinators).await;
            tokio::spawn(async move {
                sleep(Duration::from_millis(20)).await;
                wake.send(()).unwrap();
            });
            woken.await.unwrap();
            places
        }));
        assert_eq!(places.await, [true, false, true]);
    }

    #[tokio::test]
    async fn only_worker_serves_other_tasks_during_long_work() {
        let (started, has_started) = oneshot::channel();
        let (finish, finished) = mpsc::channel();
        let working = tokio::spawn(movable(Box::pin(async move {
            leave_worker(Lane::Coordinators).await;
            started.send(()).unwrap();
            finished.recv_timeout(Duration::from_secs(60))
        })));

        has_started.await.unwrap();
        finish.send(7).unwrap();
        assert_eq!(working.await.unwrap(), Ok(7));
    }

    #[tokio::test]
    async fn full_lane_delays_only_its_own_work() {
        let all = u32::try_from(LARGE_REQUEST_THREADS_MAX).unwrap();
        let taken = Lane::LargeRequests.threads().acquire_many(all).await.unwrap();

        let waiting = tokio::spawn(movable(Box::pin(leave_worker(Lane::LargeRequests))));
        movable(Box::pin(leave_worker(Lane::Listings))).await;
        assert!(!waiting.is_finished());

        drop(taken);
        waiting.await.unwrap();
    }

    async fn thread_of_long_work() -> thread::ThreadId {
        leave_worker(Lane::Listings).await;
        thread::current().id()
    }

    #[tokio::test]
    async fn nested_and_concurrent_futures_move_but_a_fixed_one_does_not() {
        let worker = thread::current().id();
        assert_eq!(thread_of_long_work().await, worker);

        let nested = movable(Box::pin(movable(Box::pin(thread_of_long_work()))));
        assert_ne!(nested.await, worker);

        let concurrent: FuturesUnordered<_> = (0..5).map(|_| thread_of_long_work()).collect();
        let threads = movable(Box::pin(concurrent.collect::<Vec<_>>())).await;
        assert_eq!(threads.iter().filter(|thread| **thread != worker).count(), 5);
    }

    #[test]
    fn counting_stops_at_the_limit() {
        assert!(!is_large([ITEMS_ON_WORKER_MAX - 1, 1]));
        assert!(is_large(std::iter::repeat(1)));
    }
}
