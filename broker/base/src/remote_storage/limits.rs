//! The broker-wide limits on requests to the object store. A setting comes with each call, because it can
//! change at run time.

use std::time::Duration;

use protocol::sync::Mutex;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::Instant,
};

use crate::runtime::TokenBucket;

/// The most that one transfer delays the next.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(3600);

/// How often a waiting transfer checks whether the rate has changed.
const RATE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The bounds of [`AdaptiveSlots`]. One hanging request must not stop all others.
const ADAPTIVE_SLOTS_MIN: usize = 2;
const ADAPTIVE_SLOTS_MAX: usize = 1024;

/// A limit on concurrent work, which admits it in order of arrival.
#[derive(Debug)]
pub struct Slots {
    semaphore: Semaphore,
    count: Mutex<usize>,
}

impl Default for Slots {
    fn default() -> Self {
        Self { semaphore: Semaphore::new(0), count: Mutex::new(0) }
    }
}

impl Slots {
    /// Waits for one of `limit` slots. A lower limit takes effect as slots become free.
    pub async fn acquire(&self, limit: usize) -> SemaphorePermit<'_> {
        self.acquire_within(|| limit.clamp(1, Semaphore::MAX_PERMITS)).await
    }

    async fn acquire_within(&self, limit: impl Fn() -> usize) -> SemaphorePermit<'_> {
        {
            let (limit, mut count) = (limit(), self.count.lock());
            self.semaphore.add_permits(limit.saturating_sub(*count));
            *count = limit.max(*count);
        }
        loop {
            let permit = self.semaphore.acquire().await.expect("the semaphore is never closed");
            let (limit, mut count) = (limit(), self.count.lock());
            if *count <= limit {
                return permit;
            }
            *count -= 1;
            permit.forget();
        }
    }
}

/// A limit on concurrent requests that follows the store's capacity: it halves under overload, and grows by one
/// with each round of successes.
#[derive(Debug, Default)]
pub(super) struct AdaptiveSlots {
    slots: Slots,
    state: Mutex<Adaptation>,
}

#[derive(Debug, Default)]
struct Adaptation {
    /// The distance of the limit from [`ADAPTIVE_SLOTS_MAX`].
    reduction: usize,
    successes: usize,
    reduced_at: Option<Instant>,
}

impl AdaptiveSlots {
    pub(super) async fn acquire(&self) -> SemaphorePermit<'_> {
        self.slots.acquire_within(|| ADAPTIVE_SLOTS_MAX - self.state.lock().reduction).await
    }

    /// Requests that started before the last reduction say nothing about the new limit.
    pub(super) fn on_overload(&self, started_at: Instant) {
        let in_use =
            self.slots.count.lock().saturating_sub(self.slots.semaphore.available_permits());
        let mut state = self.state.lock();
        if state.reduced_at < Some(started_at) {
            let limit = in_use.min(ADAPTIVE_SLOTS_MAX - state.reduction) / 2;
            *state = Adaptation {
                reduction: ADAPTIVE_SLOTS_MAX - limit.max(ADAPTIVE_SLOTS_MIN),
                successes: 0,
                reduced_at: Some(Instant::now()),
            };
        }
    }

    pub(super) fn on_success(&self) {
        let mut state = self.state.lock();
        state.successes += 1;
        if state.successes >= ADAPTIVE_SLOTS_MAX - state.reduction {
            (state.reduction, state.successes) = (state.reduction.saturating_sub(1), 0);
        }
    }
}

/// A limit on bytes per second (KIP-956). Each transfer starts when the earlier ones have been paid for.
#[derive(Debug, Default)]
pub struct Pace {
    /// The bucket, and the rate that it is for.
    state: Mutex<(TokenBucket, Option<u64>)>,
}

/// The time at which a transfer may start, as long as the rate stays the same.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    rate: Option<u64>,
    at: Instant,
}

impl Pace {
    /// Queues a transfer. A changed rate starts without the debt of the former one.
    pub fn take_turn(&self, bytes: u64, rate: Option<u64>) -> Turn {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if state.1 != rate {
            *state = (TokenBucket::default(), rate);
        }
        let Some(per_second) = rate.map(|it| it.max(1) as f64) else {
            return Turn { rate, at: now };
        };
        let at = now + state.0.refill(per_second, now).delay(Duration::ZERO);
        state.0.spend((bytes as f64).min(per_second * TRANSFER_TIME_MAX.as_secs_f64()));
        Turn { rate, at }
    }
}

impl Turn {
    /// The pause before the next call, or `None` if the transfer may start. `rate` is the current setting.
    pub fn pause(&self, rate: Option<u64>) -> Option<Duration> {
        let left = self.at.saturating_duration_since(Instant::now());
        (rate == self.rate && !left.is_zero()).then(|| left.min(RATE_CHECK_INTERVAL))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn slots_follow_a_changed_limit() {
        let slots = Slots::default();
        let (first, second) = (slots.acquire(2).await, slots.acquire(2).await);
        assert!(slots.acquire(2).now_or_never().is_none());
        drop(first);
        assert!(slots.acquire(1).now_or_never().is_none(), "the free slot is gone");
        drop(second);
        let _held = slots.acquire(1).await;
        assert!(slots.acquire(2).now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn transfers_wait_for_the_earlier_ones_until_the_rate_changes() {
        let (pace, rate) = (Pace::default(), Some(1000));
        let turns = [100, 200, 100].map(|bytes| pace.take_turn(bytes, rate));
        let pauses = turns.map(|turn| turn.pause(rate).map(|pause| pause.as_millis()));
        assert_eq!(pauses, [None, Some(100), Some(300)]);
        assert_eq!(turns[2].pause(None), None);
        assert_eq!(pace.take_turn(100, Some(2000)).pause(Some(2000)), None);
    }
}
