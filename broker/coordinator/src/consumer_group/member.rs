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

/// The member epoch in a join request.
pub(super) const JOIN_GROUP_MEMBER_EPOCH: MemberEpoch = MemberEpoch(0);
/// The member epoch in a leave request.
pub(super) const LEAVE_GROUP_MEMBER_EPOCH: MemberEpoch = MemberEpoch(-1);
/// The member epoch of a static member that leaves temporarily and will be replaced.
pub(super) const LEAVE_GROUP_STATIC_MEMBER_EPOCH: MemberEpoch = MemberEpoch(-2);

/// One member of a consumer group.
#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    /// The subscription and client details from the member's requests.
    pub(super) metadata: ConsumerGroupMemberMetadataValue,
    /// The member's target assignment.
    pub(super) target: Assignment,
    pub(super) current: CurrentAssignment,
    /// When the session expires.
    pub(super) session_deadline: Duration,
    /// The rebalance timeout: the member is removed unless by then it has revoked its partitions
    /// or, for a classic member, rejoined and synced.
    pub(super) rebalance_deadline: Option<Duration>,
}

impl Member {
    /// The classic protocol metadata, if the member uses that protocol.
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

    /// How long the member may take to revoke partitions.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.metadata.rebalance_timeout_ms).unwrap_or(0))
    }

    /// The member's earliest timeout.
    pub(super) fn deadline(&self) -> Duration {
        self.rebalance_deadline
            .map_or(self.session_deadline, |deadline| deadline.min(self.session_deadline))
    }
}
