//! Tracks the recently rejected batches of idempotent producers on one connection.
//!
//! A partition with no state for a producer accepts any first sequence (KIP-360). Clients pipeline
//! batches, so if the first is rejected and the second accepted, the gap goes undetected, and
//! librdkafka even reports the rejected batch as delivered. Batches that follow a rejected one must
//! therefore wait for its retry.

use std::{collections::BTreeMap, time::Duration};

use metadata::TOPIC_NAME_LENGTH_MAX;
use protocol::{
    PartitionIndex, ProducerEpoch, ProducerId, Sequence, TopicId, TopicName, records::BatchHeader,
};
use tokio::time::Instant;

/// The limit on tracked (partition, producer) pairs per connection.
const ENTRIES_MAX: usize = 1000;

/// How long a rejection is tracked. Batches that were in flight at the time have arrived by then.
const ENTRY_TTL: Duration = Duration::from_secs(5);

/// A partition, by topic name or id as in the request, and a producer id.
pub(crate) type ProducerPartition = (TopicName, TopicId, PartitionIndex, ProducerId);

/// A rejected batch, and the time of its rejection.
#[derive(Clone, Copy, Debug)]
struct Rejection {
    epoch: ProducerEpoch,
    sequence: Sequence,
    at: Instant,
}

/// The first rejected batch of each producer and partition.
#[derive(Debug, Default)]
pub(crate) struct RefusedBatches {
    first: BTreeMap<ProducerPartition, Rejection>,
}

impl RefusedBatches {
    /// Whether a batch follows a rejected batch that has not been accepted since.
    pub(crate) fn has_earlier_rejection(
        &self,
        key: &ProducerPartition,
        header: &BatchHeader,
        now: Instant,
    ) -> bool {
        self.first.get(key).is_some_and(|first| {
            first.epoch == header.producer_epoch
                && is_after(header.base_sequence, first.sequence)
                && now.saturating_duration_since(first.at) < ENTRY_TTL
        })
    }

    pub(crate) fn record_rejection(
        &mut self,
        key: ProducerPartition,
        header: &BatchHeader,
        at: Instant,
    ) {
        // No topic has a name this long, and storing it would waste memory.
        if key.0.as_str().len() > TOPIC_NAME_LENGTH_MAX {
            return;
        }
        if !self.has_earlier_rejection(&key, header, at) {
            let (epoch, sequence) = (header.producer_epoch, header.base_sequence);
            self.first.insert(key, Rejection { epoch, sequence, at });
        }
        if self.first.len() > ENTRIES_MAX {
            self.first.pop_first();
        }
    }

    pub(crate) fn clear(&mut self, key: &ProducerPartition) {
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
        let (mut refused, now) = (RefusedBatches::default(), Instant::now());
        refused.record_rejection(key(), &batch(0, i32::MAX), now);
        refused.record_rejection(key(), &batch(0, 3), now);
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
    fn tracked_entries_are_bounded() {
        let mut refused = RefusedBatches::default();
        for partition in 0..2000 {
            let key = ("t".into(), TopicId::ZERO, PartitionIndex(partition), ProducerId(1));
            refused.record_rejection(key, &batch(0, 0), Instant::now());
        }
        assert_eq!(refused.first.len(), ENTRIES_MAX);
    }
}
