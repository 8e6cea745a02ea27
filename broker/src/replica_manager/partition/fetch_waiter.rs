//! Fetches that wait until `min_bytes` are available. The counterpart of Kafka's `DelayedFetch`
//! purgatory.
//!
//! A waiter registers with each partition that it reads. Each append subtracts its size from the
//! waiter's count, and wakes the fetch when the count reaches zero. The fetch then reads again and
//! decides from that read, so a spurious wakeup costs only time.
//!
//! A follower's fetch is also notified when the high watermark moves. It then completes soon, even
//! without `min_bytes`.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicI64, Ordering},
};

use tokio::sync::Notify;

/// The wakeup state of one waiting fetch. The fetch owns it and partitions hold weak references, so
/// it is gone once the fetch completes or is cancelled.
#[derive(Debug)]
pub(crate) struct FetchWaiter {
    missing_bytes: AtomicI64,
    wake: Notify,
    high_watermark_moved: Notify,
}

impl FetchWaiter {
    /// A waiter that wakes after `missing_bytes` more bytes become readable.
    pub(crate) fn new(missing_bytes: i64) -> Arc<Self> {
        let missing_bytes = AtomicI64::new(missing_bytes);
        Arc::new(Self { missing_bytes, wake: Notify::new(), high_watermark_moved: Notify::new() })
    }

    /// Waits until enough bytes are readable, or a partition changes in another way.
    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Waits until the high watermark is above the one that the follower knows.
    pub(crate) async fn wait_for_high_watermark(&self) {
        self.high_watermark_moved.notified().await;
    }

    /// Signals that the high watermark is above the one that the follower knows.
    pub(crate) fn notify_high_watermark(&self) {
        self.high_watermark_moved.notify_one();
    }

    fn progress(&self, bytes: i64) {
        if self.missing_bytes.fetch_sub(bytes, Ordering::AcqRel) <= bytes {
            self.wake.notify_one();
        }
    }
}

/// The fetches that wait for one partition.
#[derive(Debug, Default)]
pub(crate) struct FetchWaiters {
    waiters: Vec<Weak<FetchWaiter>>,
    /// The length at which dropped waiters are purged. This keeps registration cheap, and the list
    /// within twice the number of live waiters.
    purge_at: usize,
}

const PURGE_AT_MIN: usize = 16;

impl FetchWaiters {
    pub(crate) fn register(&mut self, waiter: &Arc<FetchWaiter>) {
        if self.waiters.len() >= self.purge_at.max(PURGE_AT_MIN) {
            self.waiters.retain(|waiter| waiter.strong_count() > 0);
            self.purge_at = self.waiters.len() * 2;
        }
        self.waiters.push(Arc::downgrade(waiter));
    }

    /// Counts newly readable bytes towards each waiter.
    pub(crate) fn progress(&mut self, bytes: usize) {
        let bytes = i64::try_from(bytes).expect("a byte count fits in an i64");
        self.waiters.retain(|waiter| {
            let waiter = waiter.upgrade();
            waiter.as_ref().inspect(|waiter| waiter.progress(bytes)).is_some()
        });
    }

    /// Like [`FetchWaiters::progress`]. If the byte count is unknown, every waiter reads again.
    pub(crate) fn progress_or_wake(&mut self, bytes: Option<usize>) {
        match bytes {
            Some(bytes) => self.progress(bytes),
            None => self.wake_all(),
        }
    }

    /// Notifies the waiters that the high watermark moved. They stay registered.
    pub(crate) fn notify_high_watermark(&mut self) {
        self.waiters.retain(|waiter| {
            waiter.upgrade().inspect(|waiter| waiter.notify_high_watermark()).is_some()
        });
    }

    /// Wakes and removes all waiters, after a change that each must see at once.
    pub(crate) fn wake_all(&mut self) {
        for waiter in self.waiters.drain(..).filter_map(|waiter| waiter.upgrade()) {
            waiter.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn waiter_wakes_when_min_bytes_is_reached() {
        let (mut waiters, waiter) = (FetchWaiters::default(), FetchWaiter::new(10));
        waiters.register(&waiter);
        waiters.progress(9);
        assert!(waiter.woken().now_or_never().is_none());
        waiters.progress(1);
        assert!(waiter.woken().now_or_never().is_some());
    }

    #[test]
    fn dropped_waiters_are_purged() {
        let mut waiters = FetchWaiters::default();
        let live = FetchWaiter::new(10);
        waiters.register(&live);
        for _ in 0..1000 {
            waiters.register(&FetchWaiter::new(10));
        }
        assert!(waiters.waiters.len() <= 2 * PURGE_AT_MIN);
        waiters.progress(1);
        assert_eq!(waiters.waiters.len(), 1);
    }
}
