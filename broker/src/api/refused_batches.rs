//! The batches of idempotent producers that were refused on a connection, for as long as they matter.
//!
//! A partition that knows nothing of a producer takes any sequence for its first (KIP-360). Clients send several
//! batches without waiting: if the first is refused and the second taken for the first, nobody notices the gap, and
//! librdkafka even counts what was refused as delivered. So those behind a refused batch have to wait for it.

use std::{collections::BTreeMap, time::Duration};

use metadata::TOPIC_NAME_LENGTH_MAX;
use protocol::{
    PartitionIndex, ProducerEpoch, ProducerId, Sequence, TopicId, TopicName, records::BatchHeader,
};
use tokio::time::Instant;

/// How many producers and partitions are remembered of one connection.
const REMEMBERED_MAX: usize = 1000;

/// How long: what was sent before the client knew of the refusal has come by then.
const REMEMBERED_FOR: Duration = Duration::from_secs(5);

/// A partition as requests name it, and a producer.
pub(crate) type Lane = (TopicName, TopicId, PartitionIndex, ProducerId);

/// A refused batch, and when it was refused.
#[derive(Clone, Copy, Debug)]
struct First {
    epoch: ProducerEpoch,
    sequence: Sequence,
    at: Instant,
}

/// The first refused batch of each.
#[derive(Debug, Default)]
pub(crate) struct RefusedBatches {
    first: BTreeMap<Lane, First>,
}

impl RefusedBatches {
    /// Whether a batch lies behind one that was refused, and hasn't come again.
    pub(crate) fn precede(&self, lane: &Lane, header: &BatchHeader, now: Instant) -> bool {
        self.first.get(lane).is_some_and(|first| {
            first.epoch == header.producer_epoch
                && is_behind(header.base_sequence, first.sequence)
                && now.saturating_duration_since(first.at) < REMEMBERED_FOR
        })
    }

    pub(crate) fn refused(&mut self, lane: Lane, header: &BatchHeader, at: Instant) {
        // No topic has such a name.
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

/// Sequences go on with 0 after 2^31 - 1.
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
    fn those_behind_a_refused_batch_wait_until_it_is_accepted() {
        let (mut refused, now) = (RefusedBatches::default(), Instant::now());
        refused.refused(lane(), &batch(0, i32::MAX), now);
        refused.refused(lane(), &batch(0, 3), now);
        assert!(refused.precede(&lane(), &batch(0, 0), now), "sequences wrap around");
        assert!(!refused.precede(&lane(), &batch(0, 0), now + REMEMBERED_FOR));
        assert!(!refused.precede(&lane(), &batch(0, i32::MAX), now));
        assert!(!refused.precede(&lane(), &batch(1, 0), now), "a new epoch begins anew");
        refused.accepted(&lane());
        assert!(!refused.precede(&lane(), &batch(0, 3), now));
    }

    #[test]
    fn no_more_are_remembered_than_that() {
        let mut refused = RefusedBatches::default();
        for partition in 0..2000 {
            let lane = ("t".into(), TopicId::ZERO, PartitionIndex(partition), ProducerId(1));
            refused.refused(lane, &batch(0, 0), Instant::now());
        }
        assert_eq!(refused.first.len(), REMEMBERED_MAX);
    }
}
