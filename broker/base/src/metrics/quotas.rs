//! The counters of throttling by client quotas. They have one series per kind of quota, because
//! clients choose their own ids.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use protocol::quota::QuotaKey;

use super::Counter;

#[derive(Debug, Default)]
pub struct QuotaMetrics {
    by_key: [Throttled; QuotaKey::ALL.len()],
    muted_connections: AtomicU64,
}

/// The throttling by one kind of quota.
#[derive(Debug, Default)]
pub struct Throttled {
    /// Requests, or refused connections.
    pub count: Counter,
    pub millis: Counter,
}

/// Counts a muted connection until dropped.
#[derive(Debug)]
pub(crate) struct MutedConnection<'a>(&'a AtomicU64);

impl QuotaMetrics {
    pub(crate) fn record(&self, key: QuotaKey, delay: Duration) {
        self.of(key).count.increment();
        self.of(key).millis.add(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX));
    }

    pub fn of(&self, key: QuotaKey) -> &Throttled {
        &self.by_key[key as usize]
    }

    pub(crate) fn mute(&self) -> MutedConnection<'_> {
        self.muted_connections.fetch_add(1, Ordering::Relaxed);
        MutedConnection(&self.muted_connections)
    }

    pub fn muted_connections(&self) -> u64 {
        self.muted_connections.load(Ordering::Relaxed)
    }
}

impl Drop for MutedConnection<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
