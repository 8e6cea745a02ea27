//! The verifications that a leader has in progress (KIP-890).
//!
//! Before a producer's first batch of a transaction, the leader asks the coordinator whether the
//! partition belongs to that transaction. A marker may end the transaction while the response is in
//! flight, and the batch would then open a hanging one. So the leader takes a guard before it
//! asks, a marker voids the guard, and the append checks it. A guard is never issued twice, so a
//! later verification cannot revive it (KAFKA-14884).

use std::collections::BTreeMap;

use protocol::{ProducerEpoch, ProducerId, Sequence, Timestamp, limit, variation::Limit};

/// The most verifications per partition. One more drops the oldest.
pub(crate) const VERIFICATIONS_MAX: Limit = limit!(4096, 2..=8);

/// The age at which a verification that led to no append is dropped, in milliseconds. It exceeds
/// the clients' default `delivery.timeout.ms`, during which they retry a batch.
pub(crate) const VERIFICATION_AGE_MS_MAX: i64 = 300_000;

/// Proof that no marker of a producer was appended since its verification began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct VerificationGuard {
    number: u64,
    coordinator_epoch: i32,
}

impl VerificationGuard {
    /// The coordinator epoch of the producer's last marker in the partition; -1 if it has none. A
    /// coordinator of a lower epoch is deposed, and its confirmation is worthless.
    #[must_use]
    pub fn coordinator_epoch(self) -> i32 {
        self.coordinator_epoch
    }
}

/// The state of a guard at the time of its append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuardStatus {
    Valid,
    /// A marker of the producer has followed it.
    Voided,
    /// It was dropped by a leader change or a limit, which says nothing about the transaction.
    Dropped,
}

#[derive(Clone, Copy, Debug)]
struct Verification {
    guard: VerificationGuard,
    started: Timestamp,
    /// The highest producer epoch among the batches that have waited for this verification.
    epoch: ProducerEpoch,
    /// The lowest first sequence among the batches of that epoch.
    lowest_sequence: Sequence,
}

/// The verifications of one partition, at most one per producer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verifications {
    by_producer: BTreeMap<ProducerId, Verification>,
    oldest_first: BTreeMap<VerificationGuard, ProducerId>,
    next_guard: u64,
    /// The guards below this number are dropped.
    dropped_below: u64,
}

impl Verifications {
    /// Starts a producer's verification, or joins the one in progress.
    pub(crate) fn start(
        &mut self,
        producer_id: ProducerId,
        epoch: ProducerEpoch,
        sequence: Sequence,
        coordinator_epoch: i32,
        now: Timestamp,
    ) -> VerificationGuard {
        self.expire(now);

        // A producer's batches share one guard. The earliest of them is remembered, so that no
        // later batch can overtake it.
        if let Some(known) = self.by_producer.get_mut(&producer_id) {
            let is_earlier_batch = epoch == known.epoch && sequence < known.lowest_sequence;
            if epoch > known.epoch || is_earlier_batch {
                known.epoch = epoch;
                known.lowest_sequence = sequence;
            }
            return known.guard;
        }

        if self.by_producer.len() >= VERIFICATIONS_MAX.get() {
            self.drop_oldest();
        }

        let guard = VerificationGuard { number: self.next_guard, coordinator_epoch };
        self.next_guard += 1;

        let verification = Verification { guard, started: now, epoch, lowest_sequence: sequence };
        self.by_producer.insert(producer_id, verification);
        self.oldest_first.insert(guard, producer_id);
        guard
    }

    pub(crate) fn status(&self, producer_id: ProducerId, guard: VerificationGuard) -> GuardStatus {
        match self.by_producer.get(&producer_id) {
            Some(known) if known.guard == guard => GuardStatus::Valid,
            _ if guard.number < self.dropped_below => GuardStatus::Dropped,
            _ => GuardStatus::Voided,
        }
    }

    /// Whether an earlier batch of the same epoch has started a verification, and will be retried.
    pub(crate) fn has_earlier_batch(
        &self,
        producer_id: ProducerId,
        epoch: ProducerEpoch,
        sequence: Sequence,
    ) -> bool {
        let known = self.by_producer.get(&producer_id);
        known.is_some_and(|known| known.epoch == epoch && known.lowest_sequence < sequence)
    }

    /// Ends a producer's verification, and voids its guard.
    pub(crate) fn end(&mut self, producer_id: ProducerId) {
        if let Some(ended) = self.by_producer.remove(&producer_id) {
            self.oldest_first.remove(&ended.guard);
        }
    }

    /// Drops the verifications that have reached [`VERIFICATION_AGE_MS_MAX`].
    pub(crate) fn expire(&mut self, now: Timestamp) {
        while let Some((_, oldest)) = self.oldest_first.first_key_value()
            && now.0.saturating_sub(self.by_producer[oldest].started.0) >= VERIFICATION_AGE_MS_MAX
        {
            self.drop_oldest();
        }
    }

    /// Drops all verifications. Another leader may append markers that this replica never sees.
    pub(crate) fn clear(&mut self) {
        // The numbering continues, so that no guard is issued twice.
        let next_guard = self.next_guard;
        *self = Self { next_guard, dropped_below: next_guard, ..Self::default() };
    }

    fn drop_oldest(&mut self) {
        if let Some((guard, producer_id)) = self.oldest_first.pop_first() {
            self.by_producer.remove(&producer_id);
            self.dropped_below = guard.number + 1;
        }
    }
}
