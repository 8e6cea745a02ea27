//! The memory for the large batches that a node fetches from other brokers, as a follower or a mirror.
//!
//! A response's first batch ignores the size limits of the fetch, and a node has a fetcher for each
//! leader. So a response that far exceeds those limits takes a turn before its body is read.

use std::{sync::Arc, time::Duration};

use client::connection::ResponseMemory;
use futures_util::future::BoxFuture;
use tokio::{sync::Mutex, time::timeout};

use super::{MemoryBudget, SizeClass};
use crate::config::{BrokerConfig, Share};

/// The bytes by which a response may exceed the size limit of its fetch without a turn. They cover a
/// batch of the default size limit.
const EXCESS_BYTES_MAX: usize = 2 << 20;

/// The budget is the share for unsent responses, divided by this.
const RESPONSES_DIVISOR: usize = 2;

/// How long the first in the queue waits before it overdraws the budget. A holder may have a stalled
/// leader or disk, which must not stop the replication of other partitions.
const FOLLOWER_WAIT_MAX: Duration = Duration::from_secs(1);

/// The same for a mirror, whose transfers take longer, and delay no producer.
const MIRROR_WAIT_MAX: Duration = Duration::from_secs(10);

/// One budget for the fetchers of all followers, or of all mirrors.
#[derive(Debug)]
pub struct FetchedMemory {
    budget: MemoryBudget,
    uncounted_bytes_max: usize,
    wait_max: Duration,
    /// Held by the first in the queue, so that each `wait_max` admits at most one overdraft.
    first_in_queue: Arc<Mutex<()>>,
}

impl FetchedMemory {
    pub fn for_followers(config: &BrokerConfig) -> Arc<dyn ResponseMemory> {
        Arc::new(Self::from_config(config, FOLLOWER_WAIT_MAX))
    }

    pub fn for_mirrors(config: &BrokerConfig) -> Arc<dyn ResponseMemory> {
        Arc::new(Self::from_config(config, MIRROR_WAIT_MAX))
    }

    fn from_config(config: &BrokerConfig, wait_max: Duration) -> Self {
        let bytes = config.memory.bytes(Share::Responses) / RESPONSES_DIVISOR;
        Self::new(bytes, config.replica_fetch_response_bytes_max, wait_max)
    }

    fn new(bytes: usize, fetch_bytes_max: usize, wait_max: Duration) -> Self {
        Self {
            budget: MemoryBudget::new(bytes),
            uncounted_bytes_max: fetch_bytes_max.saturating_add(EXCESS_BYTES_MAX),
            wait_max,
            first_in_queue: Arc::default(),
        }
    }
}

impl ResponseMemory for FetchedMemory {
    fn reserve(&self, bytes: usize) -> Option<BoxFuture<'static, Box<dyn Send>>> {
        if bytes <= self.uncounted_bytes_max {
            return None;
        }

        let (budget, wait_max) = (self.budget.clone(), self.wait_max);
        let first_in_queue = Arc::clone(&self.first_in_queue);
        Some(Box::pin(async move {
            let _first = first_in_queue.lock().await;
            let acquired = timeout(wait_max, budget.acquire(SizeClass::of(bytes), bytes)).await;
            let permit: Box<dyn Send> = Box::new(acquired.unwrap_or_else(|_| budget.charge(bytes)));
            permit
        }))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::Instant;

    use super::*;

    const MIB: usize = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn large_responses_take_turns_and_a_stalled_one_stops_no_other() {
        let memory = FetchedMemory::new(12 * MIB, MIB, FOLLOWER_WAIT_MAX);
        assert!(memory.reserve(3 * MIB).is_none());
        let (started_at, reserve) = (Instant::now(), || memory.reserve(20 * MIB).unwrap());
        drop(reserve().await);
        let _stalled = reserve().await;
        assert_eq!(started_at.elapsed(), Duration::ZERO);

        let _overdrafts = join_all([reserve(), reserve()]).await;
        assert_eq!(started_at.elapsed(), 2 * FOLLOWER_WAIT_MAX);
        assert_eq!(memory.budget.used_bytes(), 60 * MIB);
    }
}
