//! One member of a consumer group.

use std::time::Duration;

use protocol::{
    ErrorCode, MemberEpoch,
    group_record::{ClassicMemberMetadata, ConsumerGroupMemberMetadataValue},
};

use super::{
    assignment::{Assignment, Partition},
    current_assignment::CurrentAssignment,
};

/// The epoch of a member that joins.
pub(super) const JOINS: MemberEpoch = MemberEpoch(0);
/// The epoch of a member that leaves.
pub(super) const LEAVES: MemberEpoch = MemberEpoch(-1);
/// The epoch of a static member that leaves, and whose next process takes its place.
pub(super) const LEAVES_FOR_A_WHILE: MemberEpoch = MemberEpoch(-2);

/// One member of a consumer group.
#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    /// What it said of itself.
    pub(super) metadata: ConsumerGroupMemberMetadataValue,
    /// What it's to have.
    pub(super) target: Assignment,
    pub(super) current: CurrentAssignment,
    /// When it's taken for dead.
    pub(super) session_until: Duration,
    /// When it's out if it hasn't done by then what it's asked for: to give up partitions, or to join
    /// and sync where it speaks the classic protocol.
    pub(super) act_until: Option<Duration>,
}

impl Member {
    /// How it joined, if it speaks the classic protocol.
    pub(super) fn classic(&self) -> Option<&ClassicMemberMetadata> {
        self.metadata.classic_member_metadata.as_ref()
    }

    pub(super) fn check_epoch(&self, epoch: MemberEpoch) -> Result<(), ErrorCode> {
        match self.classic() {
            _ if epoch == self.current.epoch => Ok(()),
            Some(_) => Err(ErrorCode::IllegalGeneration),
            None => Err(ErrorCode::StaleMemberEpoch),
        }
    }

    /// Checks the epoch of an offset commit. An earlier epoch is valid if the member has held all
    /// the partitions since then: no other member can have committed them meanwhile (KIP-1251).
    pub(super) fn check_commit_epoch(
        &self,
        epoch: MemberEpoch,
        mut partitions: impl Iterator<Item = Partition>,
    ) -> Result<(), ErrorCode> {
        let current = &self.current;
        if epoch < current.epoch && partitions.all(|at| current.has_held_since(&at, epoch)) {
            return Ok(());
        }
        self.check_epoch(epoch)
    }

    /// How long it may take to give up partitions.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.metadata.rebalance_timeout_ms).unwrap_or(0))
    }

    /// When something is due about it.
    pub(super) fn deadline(&self) -> Duration {
        self.act_until.map_or(self.session_until, |until| until.min(self.session_until))
    }
}
