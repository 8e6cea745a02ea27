//! Counts a listener's open connections, in total and by address. The limits may change at any
//! time: a lower one closes no connection, and applies to the next.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use protocol::sync::Mutex;
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(super) struct ConnectionQuotas {
    counts: Mutex<Counts>,
    released: Notify,
}

#[derive(Debug, Default)]
struct Counts {
    total: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

/// Counts one connection until dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    address: IpAddr,
    quotas: Arc<ConnectionQuotas>,
}

impl ConnectionQuotas {
    pub(super) fn open(&self) -> usize {
        self.counts.lock().total
    }

    /// Waits until a connection closes. It may also return for one that closed earlier.
    pub(super) async fn released(&self) {
        self.released.notified().await;
    }

    /// Counts a connection, unless its address already has `max`.
    pub(super) fn try_acquire(
        self: &Arc<Self>,
        address: IpAddr,
        max: usize,
    ) -> Option<ConnectionPermit> {
        let mut counts = self.counts.lock();
        let count = counts.by_address.get(&address).copied().unwrap_or(0);
        if count >= max {
            return None;
        }
        counts.by_address.insert(address, count + 1);
        counts.total += 1;
        Some(ConnectionPermit { address, quotas: Arc::clone(self) })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut counts = self.quotas.counts.lock();
        counts.total -= 1;
        let count = counts.by_address.get_mut(&self.address).expect("each permit is counted");
        *count -= 1;
        if *count == 0 {
            counts.by_address.remove(&self.address);
        }
        drop(counts);
        self.quotas.released.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn per_address_limits_apply_and_are_released() {
        let (limited, special) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let quotas = Arc::<ConnectionQuotas>::default();
        let address_permit = quotas.try_acquire(limited, 1).unwrap();
        assert!(quotas.try_acquire(limited, 1).is_none());
        assert!(quotas.try_acquire(special, 0).is_none());
        assert_eq!(quotas.open(), 1);
        drop(address_permit);
        assert!(quotas.counts.lock().by_address.is_empty());
        assert!(quotas.try_acquire(limited, 1).is_some());
    }
}
