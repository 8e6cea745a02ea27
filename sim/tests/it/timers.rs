//! The simulator's timers wake a task only when tokio's would.

use std::{future::poll_fn, pin::pin, task::Poll, time::Duration};

use madsim::runtime::Runtime;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// The whole seconds at which a future is polled.
fn poll_times(future: impl Future<Output = ()>) -> Vec<u64> {
    Runtime::new().block_on(async {
        let (mut future, started_at, mut times) = (pin!(future), Instant::now(), Vec::new());
        poll_fn(|cx| {
            times.push(started_at.elapsed().as_secs());
            future.as_mut().poll(cx)
        })
        .await;
        times
    })
}

#[test]
fn dropped_timer_wakes_no_task() {
    let times = poll_times(async {
        assert!(timeout(2 * SECOND, sleep(SECOND)).await.is_ok());
        assert!(timeout(2 * SECOND, sleep(3 * SECOND)).await.is_err());
        sleep(2 * SECOND).await;
    });
    assert_eq!(times, [0, 1, 3, 5]);
}

#[test]
fn reset_timer_wakes_its_task_only_at_the_new_deadline() {
    let times = poll_times(async {
        let mut timer = pin!(sleep(SECOND));
        assert!(poll_fn(|cx| Poll::Ready(timer.as_mut().poll(cx))).await.is_pending());
        timer.reset(Instant::now() + 2 * SECOND);
        sleep(3 * SECOND).await;
    });
    assert_eq!(times, [0, 2, 3]);
}
