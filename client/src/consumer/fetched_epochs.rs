//! The leader epochs of the batches that a consumer has fetched.
//!
//! After two unclean elections, the leader may lack the position's epoch and still have records of an earlier one
//! beyond the position. Like a follower (KIP-279), the consumer then needs its own end of that earlier epoch.

use protocol::{LeaderEpoch, Offset, bug};

/// Beyond this, the oldest epoch is forgotten.
const EPOCHS_MAX: usize = 32;

/// Ascending epochs, each with its first fetched offset.
#[derive(Debug, Default)]
pub(super) struct FetchedEpochs(Vec<(LeaderEpoch, Offset)>);

impl FetchedEpochs {
    /// Records a batch, which replaces any that were fetched from `offset` on.
    pub(super) fn record(&mut self, epoch: LeaderEpoch, offset: Offset) {
        self.0.retain(|(_, start)| *start < offset);
        if self.0.last().is_none_or(|(last, _)| *last < epoch) {
            self.0.push((epoch, offset));
        }
        if self.0.len() > EPOCHS_MAX {
            self.0.remove(0);
        }
    }

    /// Narrows the leader's end of an epoch to the batches below `position` that the leader may share.
    pub(super) fn common_end(
        &self,
        position: Offset,
        (epoch, end): (LeaderEpoch, Offset),
    ) -> (LeaderEpoch, Offset) {
        let lost = self.0.iter().find(|(fetched, start)| *fetched > epoch && *start < position);
        let lost = lost.filter(|_| !bug!(ConsumerMissesLostEpoch));
        let Some(end) = lost.map(|(_, start)| end.min(*start)) else { return (epoch, end) };
        let last = self.0.iter().rfind(|(_, start)| *start < end);
        (last.map_or(epoch, |(fetched, _)| *fetched), end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_end_excludes_the_epochs_that_the_leader_lacks() {
        let mut epochs = FetchedEpochs::default();
        for (epoch, offset) in [(3, 0), (3, 5), (9, 10), (5, 10), (7, 20)] {
            epochs.record(LeaderEpoch(epoch), Offset(offset));
        }
        let common = |position, epoch, end| {
            let (epoch, end) =
                epochs.common_end(Offset(position), (LeaderEpoch(epoch), Offset(end)));
            (epoch.0, end.0)
        };
        assert_eq!(common(30, 7, 25), (7, 25));
        assert_eq!(common(30, 6, 40), (5, 20));
        assert_eq!(common(20, 5, 40), (5, 40));
        assert_eq!(common(20, 4, 8), (3, 8));
        assert_eq!(common(20, 2, 40), (2, 0));
    }
}
