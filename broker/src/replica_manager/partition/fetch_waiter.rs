//! Fetches that wait until `min_bytes` are available. The counterpart of Kafka's `DelayedFetch`
//! purgatory.
//!
//! A waiter registers with each partition that it reads. Each append subtracts its size from the
//! waiter's count, and wakes the fetch when the count reaches zero. The fetch then reads again and
//! decides from that read, so a spurious wakeup costs only time.
//!
//! A follower's fetch is also notified when the high watermark moves. It then completes soon, even
//! without `min_bytes`.
//!
//! A partition that a session watches reaches that session's waiter through the watch.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicI64, Ordering},
};

use tokio::sync::Notify;

use super::session_watch::{PartitionWatch, Watch};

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

    /// Counts readable bytes.
    pub(crate) fn progress(&self, bytes: usize) {
        let bytes = i64::try_from(bytes).expect("a byte count fits in an i64");
        if self.missing_bytes.fetch_sub(bytes, Ordering::AcqRel) <= bytes {
            self.wake.notify_one();
        }
    }
}

#[derive(Debug)]
enum Registration {
    Fetch(Weak<FetchWaiter>),
    Session(Arc<Watch>),
}

impl Registration {
    fn has_ended(&self) -> bool {
        match self {
            Self::Fetch(waiter) => waiter.strong_count() == 0,
            Self::Session(watch) => watch.is_released(),
        }
    }

    /// Reports a change. Returns the waiting fetch; without one, no further change is of interest.
    fn changed(&self) -> Option<Arc<FetchWaiter>> {
        match self {
            Self::Fetch(waiter) => waiter.upgrade(),
            Self::Session(watch) => watch.mark(),
        }
    }
}

/// The fetches that wait for one partition, and the sessions that watch it.
#[derive(Debug, Default)]
pub(crate) struct FetchWaiters {
    waiters: Vec<Registration>,
    /// The length at which dropped waiters are purged. This keeps registration cheap, and the list
    /// within twice the number of live waiters.
    purge_at: usize,
}

const PURGE_AT_MIN: usize = 16;

impl FetchWaiters {
    pub(crate) fn register(&mut self, waiter: &Arc<FetchWaiter>) {
        self.push(Registration::Fetch(Arc::downgrade(waiter)));
    }

    pub(super) fn watch(&mut self, watch: &PartitionWatch) {
        self.push(Registration::Session(Arc::clone(&watch.0)));
    }

    fn push(&mut self, registration: Registration) {
        if self.waiters.len() >= self.purge_at.max(PURGE_AT_MIN) {
            self.waiters.retain(|waiter| !waiter.has_ended());
            self.purge_at = self.waiters.len() * 2;
        }
        self.waiters.push(registration);
    }

    fn notify(&mut self, notify: impl Fn(&FetchWaiter)) {
        self.waiters.retain(|waiter| waiter.changed().inspect(|waiter| notify(waiter)).is_some());
    }

    /// Counts newly readable bytes towards each waiter.
    pub(crate) fn progress(&mut self, bytes: usize) {
        self.notify(|waiter| waiter.progress(bytes));
    }

    /// Makes the sessions read the partition in their next pass, after a change that completes no fetch.
    pub(super) fn mark_changed(&mut self) {
        self.notify(|_| {});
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
        self.notify(FetchWaiter::notify_high_watermark);
    }

    /// Wakes and removes all waiters, after a change that each must see at once.
    pub(crate) fn wake_all(&mut self) {
        for waiter in self.waiters.drain(..).filter_map(|waiter| waiter.changed()) {
            waiter.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::replica_manager::partition::SessionWatcher;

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
    fn watch_counts_bytes_for_the_current_fetch_and_is_removed_without_one() {
        let (mut waiters, session) = (FetchWaiters::default(), Arc::<SessionWatcher>::default());
        let (watch, waiter) = (session.watch(7), FetchWaiter::new(10));
        waiters.watch(&watch);
        assert!(session.take_changed(&waiter).is_empty());
        waiters.progress(9);
        assert!(waiter.woken().now_or_never().is_none());
        waiters.progress(1);
        assert!(waiter.woken().now_or_never().is_some());
        drop(waiter);
        waiters.progress(1);
        assert!(waiters.waiters.is_empty(), "an abandoned session costs appends nothing");
        assert_eq!(session.take_changed(&FetchWaiter::new(1)), [7]);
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
