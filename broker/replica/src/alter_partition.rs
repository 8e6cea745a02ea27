//! The leader's handling of a successful AlterPartition response (KIP-497).

use protocol::{BrokerId, LeaderEpoch, PartitionEpoch};

use crate::{Assignment, IsrProposal};

/// The partition state in an AlterPartition response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedIsr {
    /// The partition's current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch after the request.
    pub partition_epoch: PartitionEpoch,
    /// The committed ISR.
    pub isr: Vec<BrokerId>,
}

impl CommittedIsr {
    /// Whether the controller changed nothing, which ends the proposal like a refusal.
    #[must_use]
    pub fn is_unchanged(&self, proposal: &IsrProposal) -> bool {
        self.partition_epoch == proposal.partition_epoch
    }

    /// The assignment that the leader may apply now. `None` if it must wait for the metadata image.
    ///
    /// The image brings the ISR together with the `min.insync.replicas` that the controller used,
    /// which may be newer than the leader's. With a stale minimum, a smaller ISR could commit too
    /// much. So could an ISR that expands from below the minimum: under a higher one, another
    /// replica is still in the ELR.
    #[must_use]
    pub fn early_assignment(
        self,
        current: &Assignment,
        min_insync_replicas: usize,
    ) -> Option<Assignment> {
        let Self { leader_epoch, partition_epoch, isr } = self;
        let is_shrink = current.isr.iter().any(|replica| !isr.contains(replica));
        let was_under_min_isr = current.isr.len() < min_insync_replicas;
        if current.leader_epoch != leader_epoch || is_shrink || was_under_min_isr {
            return None;
        }

        Some(Assignment { partition_epoch, isr, ..current.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn only_an_expansion_from_the_minimum_applies_before_the_image() {
        let current = Assignment {
            partition_epoch: PartitionEpoch(4),
            leader_epoch: LeaderEpoch(1),
            leader: BrokerId(1),
            replicas: ids(&[1, 2, 3]),
            adding_replicas: Vec::new(),
            isr: ids(&[1, 2]),
            is_recovering: false,
        };
        let applied = |epoch, isr: &[i32], minimum| {
            let committed = CommittedIsr {
                leader_epoch: LeaderEpoch(epoch),
                partition_epoch: PartitionEpoch(5),
                isr: ids(isr),
            };
            committed.early_assignment(&current, minimum).map(|new| (new.partition_epoch, new.isr))
        };
        assert_eq!(applied(1, &[1, 2, 3], 2), Some((PartitionEpoch(5), ids(&[1, 2, 3]))));
        assert_eq!(applied(1, &[1, 3], 2), None, "replica 2 left");
        assert_eq!(applied(1, &[1, 2, 3], 3), None, "under the minimum");
        assert_eq!(applied(2, &[1, 2, 3], 2), None, "another leader epoch");
    }
}
