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
const REMEMBERED_MAX: usize = 1000;

/// How long a rejection is tracked. Batches that were in flight at the time have arrived by then.
const REMEMBERED_FOR: Duration = Duration::from_secs(5);

/// A partition, by topic name or id as in the request, and a producer id.
pub(crate) type Lane = (TopicName, TopicId, PartitionIndex, ProducerId);

/// A rejected batch, and the time of its rejection.
#[derive(Clone, Copy, Debug)]
struct First {
    epoch: ProducerEpoch,
    sequence: Sequence,
    at: Instant,
}

/// The first rejected batch of each producer and partition.
#[derive(Debug, Default)]
pub(crate) struct RefusedBatches {
    first: BTreeMap<Lane, First>,
}

impl RefusedBatches {
    /// Whether a batch follows a rejected batch that has not been accepted since.
    pub(crate) fn precede(&self, lane: &Lane, header: &BatchHeader, now: Instant) -> bool {
        self.first.get(lane).is_some_and(|first| {
            first.epoch == header.producer_epoch
                && is_behind(header.base_sequence, first.sequence)
                && now.saturating_duration_since(first.at) < REMEMBERED_FOR
        })
    }

    pub(crate) fn refused(&mut self, lane: Lane, header: &BatchHeader, at: Instant) {
        // No topic has a name this long, and storing it would waste memory.
        if lane.0.as_str().len() > TOPIC_NAME_LENGTH_MAX {
            return;
        }
        if !self.precede(&lane, header, at) {
            let (epoch, sequence) = (header.producer_epoch, header.base_sequence);
            self.first.insert(lane, First { epoch, sequence, at });
        }
        if self.first.len() > REMEMBERED_MAX {
            self.first.pop_first();
        }
    }

    pub(crate) fn accepted(&mut self, lane: &Lane) {
        if !self.first.is_empty() {
            self.first.remove(lane);
        }
    }
}

/// Whether `sequence` comes after `first`. Sequences wrap to 0 after 2^31 - 1.
fn is_behind(sequence: Sequence, first: Sequence) -> bool {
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

    fn lane() -> Lane {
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
        refused.refused(lane(), &batch(0, i32::MAX), now);
        refused.refused(lane(), &batch(0, 3), now);
        assert!(refused.precede(&lane(), &batch(0, 0), now), "sequences wrap around");
        assert!(!refused.precede(&lane(), &batch(0, 0), now + REMEMBERED_FOR));
        assert!(!refused.precede(&lane(), &batch(0, i32::MAX), now));
        assert!(
            !refused.precede(&lane(), &batch(1, 0), now),
            "a new producer epoch restarts the sequence"
        );
        refused.accepted(&lane());
        assert!(!refused.precede(&lane(), &batch(0, 3), now));
    }

    #[test]
    fn tracked_entries_are_bounded() {
        let mut refused = RefusedBatches::default();
        for partition in 0..2000 {
            let lane = ("t".into(), TopicId::ZERO, PartitionIndex(partition), ProducerId(1));
            refused.refused(lane, &batch(0, 0), Instant::now());
        }
        assert_eq!(refused.first.len(), REMEMBERED_MAX);
    }
}
