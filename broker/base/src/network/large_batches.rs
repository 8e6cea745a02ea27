//! The memory for the large batches that a node reads or fetches for itself, and not for a consumer.
//!
//! A read's first batch ignores its size limits, and a node has such reads for each leader, mirror or
//! partition. So a large batch takes a turn before it is read. A holder may have a stalled peer or
//! disk, so the first in the queue waits only for a limited time, and then overdraws the budget.
//!
//! Holders that wait for different things have different queues. Each kind counts in a [`SizeClass`]
//! of its own, whatever its size: the longer it may hold the memory, the larger the class.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use client::connection::ResponseMemory;
use futures_util::future::BoxFuture;
use protocol::{limit, variation::Limit};
use tokio::{sync::Mutex, time::timeout};

use super::{MemoryBudget, MemoryPermit, SizeClass};
use crate::config::{BrokerConfig, Share};

/// The largest batch that is read from a log without a turn.
const WITHOUT_TURN_BYTES_MAX: Limit = limit!(2 << 20, 256..=8192);

/// The bytes by which a response may exceed the size limit of its fetch without a turn. They cover a
/// batch of the default size limit.
const EXCESS_BYTES_MAX: usize = 2 << 20;

/// How long the first in the queue of replication waits before it overdraws the budget.
const REPLICATION_WAIT_MAX: Duration = Duration::from_secs(1);

/// The same for the other reads, which may take longer, and delay no producer.
const READS_WAIT_MAX: Duration = Duration::from_secs(10);

/// The budgets of one node. Replication has its own, so that no client can delay it.
#[derive(Clone, Debug)]
pub struct LargeBatches {
    /// For followers and repairs.
    pub replication: LargeBatchMemory,
    /// For lookups by time, which hold it only while they search the local log.
    pub lookups: LargeBatchMemory,
    /// For dead letters and the other reads of the local log. It has the budget of `lookups`.
    pub reads: LargeBatchMemory,
    /// For the downloads of mirrors, which may have a slow link. It has the budget of `lookups`.
    pub mirrors: LargeBatchMemory,
}

impl LargeBatches {
    pub fn new(config: &BrokerConfig) -> Self {
        let memory = |share, wait_max| {
            let bytes = config.memory.bytes(share);
            LargeBatchMemory::new(bytes, config.replica_fetch_response_bytes_max, wait_max)
        };
        Self::of(
            memory(Share::LargeReplication, REPLICATION_WAIT_MAX),
            memory(Share::LargeReads, READS_WAIT_MAX),
        )
    }

    fn of(replication: LargeBatchMemory, lookups: LargeBatchMemory) -> Self {
        let reads = lookups.with_own_queue(SizeClass::Medium);
        let mirrors = lookups.with_own_queue(SizeClass::Large);
        Self { replication, lookups, reads, mirrors }
    }
}

/// One budget for large batches. Clones share it.
#[derive(Clone, Debug)]
pub struct LargeBatchMemory {
    budget: MemoryBudget,
    class: SizeClass,
    /// The largest response that needs no turn.
    uncounted_bytes_max: usize,
    wait_max: Duration,
    /// Held by the first in the queue, so that each `wait_max` admits at most one overdraft.
    first_in_queue: Arc<Mutex<()>>,
}

impl LargeBatchMemory {
    fn new(bytes: usize, fetch_bytes_max: usize, wait_max: Duration) -> Self {
        Self {
            budget: MemoryBudget::new(bytes),
            // The one class that may use the whole budget.
            class: SizeClass::Small,
            uncounted_bytes_max: fetch_bytes_max.saturating_add(EXCESS_BYTES_MAX),
            wait_max,
            first_in_queue: Arc::default(),
        }
    }

    /// The same budget, for holders that may keep it longer.
    fn with_own_queue(&self, class: SizeClass) -> Self {
        Self { class, first_in_queue: Arc::default(), ..self.clone() }
    }

    pub fn used_bytes(&self) -> usize {
        self.budget.used_bytes()
    }

    /// Replaces `turn` with one for a batch that has exceeded its limit.
    pub async fn take_turn(&self, turn: &mut BatchTurn, batch_bytes: usize) {
        // A waiter that held memory could be waiting for itself.
        turn.0 = None;
        turn.0 = Some(self.acquire(batch_bytes).await);
    }

    fn acquire(&self, bytes: usize) -> BoxFuture<'static, MemoryPermit> {
        let Self { budget, class, wait_max, first_in_queue, .. } = self.clone();
        Box::pin(async move {
            let _first = first_in_queue.lock().await;

            let acquired = timeout(wait_max, budget.acquire(class, bytes)).await;
            acquired.unwrap_or_else(|_| budget.overdraw(class, bytes))
        })
    }
}

impl ResponseMemory for LargeBatchMemory {
    fn reserve(&self, bytes: usize) -> Option<BoxFuture<'static, Box<dyn Send>>> {
        if bytes <= self.uncounted_bytes_max {
            return None;
        }

        let acquiring = self.acquire(bytes);
        Some(Box::pin(async move {
            let permit: Box<dyn Send> = Box::new(acquiring.await);
            permit
        }))
    }
}

/// The right to read a batch of some size. The default holds no memory, and covers ordinary batches.
#[derive(Debug, Default)]
pub struct BatchTurn(Option<MemoryPermit>);

impl BatchTurn {
    /// The largest batch that the holder may read.
    pub fn batch_bytes_max(&self) -> usize {
        self.0.as_ref().map_or_else(|| WITHOUT_TURN_BYTES_MAX.get(), MemoryPermit::bytes)
    }

    /// Makes the turn last until all slices of `batches` are dropped.
    pub fn attach_to(self, batches: Bytes) -> Bytes {
        match self.0 {
            Some(permit) => Bytes::from_owner(ReservedBatches { batches, _permit: permit }),
            None => batches,
        }
    }
}

struct ReservedBatches {
    batches: Bytes,
    _permit: MemoryPermit,
}

impl AsRef<[u8]> for ReservedBatches {
    fn as_ref(&self) -> &[u8] {
        &self.batches
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{future::join_all, poll};
    use tokio::time::Instant;

    use super::*;

    const MIB: usize = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn large_responses_take_turns_and_a_stalled_one_stops_no_other() {
        let memory = LargeBatchMemory::new(12 * MIB, MIB, REPLICATION_WAIT_MAX);
        assert!(memory.reserve(3 * MIB).is_none());
        let (started_at, reserve) = (Instant::now(), || memory.reserve(20 * MIB).unwrap());
        drop(reserve().await);
        let _stalled = reserve().await;
        assert_eq!(started_at.elapsed(), Duration::ZERO);

        let _overdrafts = join_all([reserve(), reserve()]).await;
        assert_eq!(started_at.elapsed(), 2 * REPLICATION_WAIT_MAX);
        assert_eq!(memory.used_bytes(), 60 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_mirror_delays_no_read_and_neither_delays_a_lookup() {
        let memory = || LargeBatchMemory::new(12 * MIB, MIB, READS_WAIT_MAX);
        let LargeBatches { lookups, reads, mirrors, .. } = LargeBatches::of(memory(), memory());
        let started_at = Instant::now();
        let _downloading = mirrors.reserve(16 * MIB).unwrap().await;
        let mut queued = mirrors.reserve(16 * MIB).unwrap();
        assert!(poll!(&mut queued).is_pending());

        let (mut read, mut lookup) = (BatchTurn::default(), BatchTurn::default());
        reads.take_turn(&mut read, 16 * MIB).await;
        lookups.take_turn(&mut lookup, 3 * MIB).await;

        assert_eq!(started_at.elapsed(), Duration::ZERO);
        assert_eq!(reads.used_bytes(), 35 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn turn_replaces_the_former_one_and_lasts_as_long_as_its_batches() {
        let memory = LargeBatchMemory::new(12 * MIB, MIB, READS_WAIT_MAX);
        let (started_at, mut turn) = (Instant::now(), BatchTurn::default());
        for batch_bytes in [10 * MIB, 20 * MIB] {
            assert!(turn.batch_bytes_max() < batch_bytes);
            memory.take_turn(&mut turn, batch_bytes).await;
            assert_eq!(turn.batch_bytes_max(), batch_bytes);
        }
        assert_eq!(started_at.elapsed(), Duration::ZERO);

        let record = turn.attach_to(Bytes::from_static(b"batches")).slice(1..3);
        assert_eq!(memory.used_bytes(), 20 * MIB);
        drop(record);
        assert_eq!(memory.used_bytes(), 0);
    }
}
