//! The wait of a fetch between two passes.

use std::{sync::MutexGuard, time::Duration};

use base::{config::ReplicaSelector, runtime::Timer};
use futures_util::future::select_all;
use protocol::{bug, sync::Mutex};
use replica_manager::partition::{FetchWaiter, PendingRead};
use tokio::time::Instant;

use super::Fetch;

/// How long after its arrival a fetch that acknowledges records waits for more, before a higher high
/// watermark alone completes it. Under steady load the next batch carries that high watermark; an
/// immediate response would cost two fetches per batch (KAFKA-9952).
const HIGH_WATERMARK_LINGER: Duration = Duration::from_millis(25);

/// The same if followers serve consumers (KIP-392), whose latency it adds to.
const HIGH_WATERMARK_LINGER_WITH_FOLLOWER_READS: Duration = Duration::from_millis(2);

/// The time before which no high watermark completes a follower's fetch that arrives `now`.
pub(super) fn linger_end(selector: ReplicaSelector, now: Instant) -> Instant {
    now + match selector == ReplicaSelector::RackAware {
        true => HIGH_WATERMARK_LINGER_WITH_FOLLOWER_READS,
        false => HIGH_WATERMARK_LINGER,
    }
}

/// The reason why a wait has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wakeup {
    /// The next pass decides whether the fetch is complete.
    ReadAgain,
    /// The follower must learn the high watermark now. If it becomes the leader below the minimum ISR,
    /// consumers see only up to the one that it has received.
    HighWatermark,
}

impl Fetch<'_> {
    /// Waits for the waiter, a download or a shutdown, at most `until`.
    pub(super) async fn wait(
        &self,
        waiter: &FetchWaiter,
        pending: Vec<PendingRead>,
        until: Instant,
    ) -> Wakeup {
        let has_pending = !pending.is_empty();
        let downloaded = async { select_all(pending.into_iter().map(|read| read.loaded)).await };
        let kept = &self.context.connection_state.fetch_timer;
        let mut timer = std::mem::take(&mut *lock(kept));
        let wakeup = tokio::select! {
            biased;
            () = waiter.woken() => Wakeup::ReadAgain,
            _ = downloaded, if has_pending => Wakeup::ReadAgain,
            () = self.broker.shutdown.draining.requested() => Wakeup::ReadAgain,
            wakeup = wait_without_records(waiter, &mut timer, self.linger_end, until) => wakeup,
        };
        *lock(kept) = timer;
        wakeup
    }
}

/// Waits `until` the end of the wait, or for a higher high watermark. One that advances before
/// `linger_end` does not even wake the task.
async fn wait_without_records(
    waiter: &FetchWaiter,
    timer: &mut Timer,
    linger_end: Option<Instant>,
    until: Instant,
) -> Wakeup {
    if let Some(linger_end) = linger_end {
        timer.sleep_until(linger_end.min(until)).await;
    }
    tokio::select! {
        biased;
        () = timer.sleep_until(until) => Wakeup::ReadAgain,
        () = waiter.wait_for_high_watermark(), if !bug!(ParkedFetchMissesHighWatermark) => {
            Wakeup::HighWatermark
        }
    }
}

fn lock(timer: &Mutex<Timer>) -> MutexGuard<'_, Timer> {
    timer.lock()
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep_until;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn high_watermark_ends_the_wait_no_earlier_than_the_linger() {
        let cases = [
            (Some(25), 1, (Wakeup::HighWatermark, 25)),
            (Some(25), 90, (Wakeup::HighWatermark, 90)),
            (None, 1, (Wakeup::HighWatermark, 1)),
            (Some(25), 600, (Wakeup::ReadAgain, 500)),
            (Some(550), 1, (Wakeup::ReadAgain, 500)),
        ];
        for (linger_end, advanced, expected) in cases {
            let (start, waiter, mut timer) =
                (Instant::now(), FetchWaiter::new(1), Timer::default());
            let at = |millis| start + Duration::from_millis(millis);
            let waiting = async {
                let wakeup = wait_without_records(&waiter, &mut timer, linger_end.map(at), at(500));
                (wakeup.await, start.elapsed().as_millis())
            };
            let advancing = async {
                sleep_until(at(advanced)).await;
                waiter.notify_high_watermark();
            };
            assert_eq!(futures_util::future::join(waiting, advancing).await.0, expected);
        }
    }
}
