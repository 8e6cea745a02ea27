//! Tracks the recently rejected batches of idempotent producers on one connection.
//!
//! A partition with no state for a producer accepts any first sequence (KIP-360). Clients pipeline
//! batches, so if the first is rejected and the second accepted, the gap goes undetected, and
//! librdkafka even reports the rejected batch as delivered. Batches that follow a rejected one must
//! therefore wait for its retry.
//!
//! The Produce handler applies this rule, and so does the test kit's proxy for injected errors.

use std::{collections::BTreeMap, time::Duration};

use metadata::TOPIC_NAME_LENGTH_MAX;
use protocol::{
    ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TopicId, TopicName,
    records::BatchHeader,
};

/// The limit on tracked (partition, producer) pairs per connection.
const ENTRIES_MAX: usize = 1000;

/// How long a rejection is tracked. Batches that were in flight at the time have arrived by then.
const ENTRY_TTL: Duration = Duration::from_secs(5);

/// A partition, by topic name or id as in the request, and a producer id.
pub type ProducerPartition = (TopicName, TopicId, PartitionIndex, ProducerId);

/// A rejected batch, and the time of its rejection.
#[derive(Clone, Copy, Debug)]
struct Rejection {
    epoch: ProducerEpoch,
    sequence: Sequence,
    at: Duration,
}

/// The first rejected batch of each producer and partition.
#[derive(Debug, Default)]
pub struct RefusedBatches {
    first: BTreeMap<ProducerPartition, Rejection>,
}

impl RefusedBatches {
    /// Whether a batch follows a rejected batch that has not been accepted since.
    #[must_use]
    pub fn has_earlier_rejection(
        &self,
        key: &ProducerPartition,
        header: &BatchHeader,
        now: Duration,
    ) -> bool {
        self.first.get(key).is_some_and(|first| {
            first.epoch == header.producer_epoch
                && is_after(header.base_sequence, first.sequence)
                && now.saturating_sub(first.at) < ENTRY_TTL
        })
    }

    /// Records that a batch was rejected with `error`.
    pub fn record_rejection(
        &mut self,
        key: ProducerPartition,
        header: &BatchHeader,
        error: ErrorCode,
        now: Duration,
    ) {
        // A batch rejected behind an earlier one will be retried, whatever its error. After any
        // other fatal error, some clients continue with the next sequence.
        if error.is_retriable() || self.has_earlier_rejection(&key, header, now) {
            self.await_retry(key, header, now);
        } else {
            self.clear(&key);
        }
    }

    /// Makes the batches behind a rejected one wait for its retry, or for a new producer epoch.
    pub fn await_retry(&mut self, key: ProducerPartition, header: &BatchHeader, now: Duration) {
        if self.has_earlier_rejection(&key, header, now) {
            return;
        }

        // No topic has a name this long, and storing it would waste memory.
        if key.0.as_str().len() > TOPIC_NAME_LENGTH_MAX {
            return;
        }
        let (epoch, sequence) = (header.producer_epoch, header.base_sequence);
        self.first.insert(key, Rejection { epoch, sequence, at: now });
        if self.first.len() > ENTRIES_MAX {
            self.first.pop_first();
        }
    }

    /// Lets the producer's later batches pass, as after an accepted one.
    pub fn clear(&mut self, key: &ProducerPartition) {
        if !self.first.is_empty() {
            self.first.remove(key);
        }
    }
}

/// Whether `sequence` comes after `first`. Sequences wrap to 0 after 2^31 - 1.
fn is_after(sequence: Sequence, first: Sequence) -> bool {
    let distance = sequence.0.wrapping_sub(first.0) & i32::MAX;
    distance != 0 && distance < 1 << 30
}

#[cfg(test)]
mod tests {
    use protocol::{
        Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    const RETRIABLE: ErrorCode = ErrorCode::NotEnoughReplicas;

    fn key() -> ProducerPartition {
        ("t".into(), TopicId::ZERO, PartitionIndex(0), ProducerId(1))
    }

    fn batch(epoch: i16, sequence: i32) -> BatchHeader {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(0), None, None, &[]);
        let options = BatchOptions {
            producer_id: ProducerId(1),
            producer_epoch: ProducerEpoch(epoch),
            base_sequence: Sequence(sequence),
            ..Default::default()
        };
        BatchHeader::parse(&builder.finish(&options)).unwrap()
    }

    #[test]
    fn later_batches_wait_until_the_rejected_batch_is_accepted() {
        let (mut refused, now) = (RefusedBatches::default(), Duration::ZERO);
        refused.record_rejection(key(), &batch(0, i32::MAX), RETRIABLE, now);
        refused.record_rejection(key(), &batch(0, 3), RETRIABLE, now);
        assert!(refused.has_earlier_rejection(&key(), &batch(0, 0), now), "sequences wrap around");
        assert!(!refused.has_earlier_rejection(&key(), &batch(0, 0), now + ENTRY_TTL));
        assert!(!refused.has_earlier_rejection(&key(), &batch(0, i32::MAX), now));
        assert!(
            !refused.has_earlier_rejection(&key(), &batch(1, 0), now),
            "a new producer epoch restarts the sequence"
        );
        refused.clear(&key());
        assert!(!refused.has_earlier_rejection(&key(), &batch(0, 3), now));
    }

    #[test]
    fn fatal_error_ends_the_wait_only_for_the_first_rejected_batch() {
        let (mut refused, now) = (RefusedBatches::default(), Duration::ZERO);
        refused.record_rejection(key(), &batch(0, 0), RETRIABLE, now);

        refused.record_rejection(key(), &batch(0, 1), ErrorCode::OutOfOrderSequenceNumber, now);
        assert!(refused.has_earlier_rejection(&key(), &batch(0, 2), now));

        refused.record_rejection(key(), &batch(0, 0), ErrorCode::InvalidRecord, now);
        assert!(!refused.has_earlier_rejection(&key(), &batch(0, 2), now));
    }

    #[test]
    fn tracked_entries_are_bounded() {
        let mut refused = RefusedBatches::default();
        for partition in 0..2000 {
            let key = ("t".into(), TopicId::ZERO, PartitionIndex(partition), ProducerId(1));
            refused.record_rejection(key, &batch(0, 0), RETRIABLE, Duration::ZERO);
        }
        assert_eq!(refused.first.len(), ENTRIES_MAX);
    }
}
