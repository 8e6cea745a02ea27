//! Releases the moves of a plan in batches, so that each broker copies only a few partitions at a
//! time.

use std::collections::BTreeMap;

use protocol::BrokerId;

use super::Move;

/// The maximum number of moves in one batch, which is one request and one metadata log entry.
const BATCH_MOVES_MAX: usize = 500;

/// The moves of a plan that have not started.
///
/// A plan is executed to its end, and not made anew after each batch: half of an exchange looks
/// like an imbalance, which a new plan might undo.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MoveQueue {
    moves: Vec<Move>,
}

impl MoveQueue {
    /// Queues moves in their order.
    #[must_use]
    pub fn new(moves: Vec<Move>) -> Self {
        Self { moves }
    }

    /// The waiting moves.
    #[must_use]
    pub fn moves(&self) -> &[Move] {
        &self.moves
    }

    /// Removes the moves that may start now. `copying` has a broker once for each partition that is
    /// being added to it, and no broker gets beyond `per_broker_max` of them.
    pub fn next_batch(
        &mut self,
        copying: impl IntoIterator<Item = BrokerId>,
        per_broker_max: usize,
    ) -> Vec<Move> {
        let mut counts: BTreeMap<BrokerId, usize> = BTreeMap::new();
        for broker in copying {
            *counts.entry(broker).or_default() += 1;
        }
        let may_start = |next: &mut Move| {
            let fits = next.added().all(|id| counts.get(&id).is_none_or(|it| *it < per_broker_max));
            if fits {
                next.added().for_each(|id| *counts.entry(id).or_default() += 1);
            }
            fits
        };
        self.moves.extract_if(.., may_start).take(BATCH_MOVES_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, TopicPartition};

    use super::*;
    use crate::{balance::MoveReason, test_cluster::brokers};

    fn queue(targets: &[&[i32]]) -> MoveQueue {
        let moves = (0..).zip(targets).map(|(index, to)| Move {
            partition: TopicPartition { topic: "t".into(), partition: PartitionIndex(index) },
            from: brokers(&[1, 2]),
            to: brokers(to),
            bytes: 0,
            reason: MoveReason::Balance,
        });
        MoveQueue::new(moves.collect())
    }

    fn indexes(batch: &[Move]) -> Vec<i32> {
        batch.iter().map(|it| it.partition.partition.0).collect()
    }

    #[test]
    fn busy_broker_delays_only_its_own_moves() {
        let mut queue = queue(&[&[1, 3], &[1, 3], &[3, 4], &[1, 4], &[2, 1]]);
        assert_eq!(indexes(&queue.next_batch(brokers(&[3]), 2)), [0, 3, 4]);
        assert_eq!(indexes(&queue.next_batch(brokers(&[3, 3, 4]), 2)), [0; 0]);
        assert_eq!(indexes(&queue.next_batch([], 2)), [1, 2]);
    }

    #[test]
    fn batch_is_bounded_and_the_rest_stays_queued() {
        let mut queue = queue(&[&[2, 1][..]; BATCH_MOVES_MAX + 1]);
        assert_eq!(queue.next_batch([], 1).len(), BATCH_MOVES_MAX);
        assert_eq!(queue.moves().len(), 1);
    }
}
