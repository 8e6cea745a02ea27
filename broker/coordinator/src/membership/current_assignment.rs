//! A member's current assignment, and its reconciliation with the target assignment.
//!
//! ```text
//!            ┌──────────── the target has changed ─────────────┐
//!            v                                                 │
//! UnrevokedPartitions ── the member has ──> UnreleasedPartitions ── others have ──> Stable
//!                        revoked them                              revoked theirs
//! ```

use std::collections::{BTreeMap, BTreeSet};

use protocol::{ErrorCode, MemberEpoch, bug};

use super::{JOIN_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH};
use crate::consumer_group::Rejection;

/// A member's reconciliation state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) enum State {
    /// The member has the target assignment of its epoch.
    #[default]
    Stable,
    /// The member has partitions to revoke, and stays in its epoch until it has none.
    UnrevokedPartitions,
    /// Other members have yet to revoke partitions of this member's target assignment.
    UnreleasedPartitions,
}

/// The partitions that a member holds, and its epoch.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(crate) struct CurrentAssignment<P> {
    pub(crate) state: State,
    pub(crate) epoch: MemberEpoch,
    /// A member that missed the response with its new epoch retries with this one.
    pub(crate) previous_epoch: MemberEpoch,
    pub(crate) assigned: BTreeSet<P>,
    /// No other member gets these before this one acknowledges their revocation.
    pub(crate) pending_revocation: BTreeSet<P>,
    /// The epoch since which the member has held each partition of both sets (KIP-1251).
    pub(crate) assignment_epochs: BTreeMap<P, MemberEpoch>,
}

impl<P: Clone + Ord> CurrentAssignment<P> {
    /// All partitions that the member holds: assigned, or pending revocation.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = &P> {
        self.assigned.iter().chain(&self.pending_revocation)
    }

    pub(crate) fn holds(&self, partition: &P) -> bool {
        self.assigned.contains(partition) || self.pending_revocation.contains(partition)
    }

    /// Whether the member has held the partition without interruption since `epoch`.
    pub(crate) fn has_held_since(&self, partition: &P, epoch: MemberEpoch) -> bool {
        self.assignment_epochs.get(partition).is_some_and(|assigned_in| *assigned_in <= epoch)
    }

    /// Limits `assignment_epochs` to the partitions held, and gives `epoch` to those without one.
    pub(crate) fn with_new_partitions_at(self, epoch: MemberEpoch) -> Self {
        let epoch_of = |partition: &P| {
            (partition.clone(), self.assignment_epochs.get(partition).copied().unwrap_or(epoch))
        };
        let assignment_epochs = self.partitions().map(epoch_of).collect();
        Self { assignment_epochs, ..self }
    }

    pub(crate) fn is_reconciled_to(&self, epoch: MemberEpoch) -> bool {
        self.state == State::Stable && self.epoch == epoch
    }

    /// The next step towards the target assignment.
    ///
    /// `owned` is the partitions that the heartbeat reports, if it reports any. `is_free` says
    /// whether no other member holds a partition.
    pub(crate) fn reconcile(
        &self,
        target_epoch: MemberEpoch,
        target: &BTreeSet<P>,
        owned: Option<&BTreeSet<P>>,
        is_free: impl Fn(&P) -> bool,
    ) -> Self {
        let still_has = |revoked: &BTreeSet<P>| {
            !revoked.is_empty() && owned.is_none_or(|owned| !owned.is_disjoint(revoked))
        };
        let epoch = match self.state {
            _ if self.is_reconciled_to(target_epoch) => return self.clone(),
            State::UnrevokedPartitions if still_has(&self.pending_revocation) => {
                return self.clone();
            }
            State::UnrevokedPartitions if bug!(EpochAdvancesBetweenRevocations) => {
                target_epoch.min(MemberEpoch(self.epoch.0 + 1))
            }
            // KAFKA-19974: one response never carries both a new epoch and a revocation. If it were
            // lost, the retry would claim revoked partitions in the previous epoch, and be fenced.
            _ => self.epoch,
        };
        let previous_epoch = self.epoch;
        let kept: BTreeSet<P> = self.assigned.intersection(target).cloned().collect();
        let revoked: BTreeSet<P> = self.assigned.difference(target).cloned().collect();
        // A partition whose revocation is complete starts a new epoch if it is assigned again.
        let mut assignment_epochs = self.assignment_epochs.clone();
        assignment_epochs.retain(|partition, _| self.assigned.contains(partition));
        if still_has(&revoked) {
            return Self {
                state: State::UnrevokedPartitions,
                epoch,
                previous_epoch,
                assigned: kept,
                pending_revocation: revoked,
                assignment_epochs,
            };
        }
        // KAFKA-16147: a partition goes to its next owner only after the last one has revoked it.
        let (free, taken): (BTreeSet<P>, BTreeSet<P>) = target
            .difference(&kept)
            .cloned()
            .partition(|partition| is_free(partition) || bug!(AssignBeforeRevocation));
        let next = Self {
            state: if taken.is_empty() { State::Stable } else { State::UnreleasedPartitions },
            epoch: target_epoch,
            previous_epoch,
            assigned: kept.union(&free).cloned().collect(),
            pending_revocation: BTreeSet::new(),
            assignment_epochs,
        };
        next.with_new_partitions_at(target_epoch)
    }

    /// Accepts a heartbeat with the current epoch, or with the previous one if it claims only assigned
    /// partitions: the response with the new epoch may have been lost.
    pub(crate) fn check_heartbeat_epoch(
        &self,
        epoch: MemberEpoch,
        owned: Option<&BTreeSet<P>>,
    ) -> Result<(), Rejection> {
        let has_missed_response =
            || epoch == self.previous_epoch && owned.is_some_and(|it| it.is_subset(&self.assigned));
        if epoch == self.epoch || (epoch < self.epoch && has_missed_response()) {
            return Ok(());
        }
        let message = format!(
            "The member epoch {epoch} does not match the current member epoch {}. The member must \
             abandon all its partitions and rejoin.",
            self.epoch
        );
        Err(Rejection::new(ErrorCode::FencedMemberEpoch, message))
    }

    /// Whether an accepted heartbeat has the previous epoch, and so gets the lost response again. A
    /// further step would drop that epoch from the record, and a second lost response would then
    /// fence the member.
    pub(crate) fn is_retry(&self, epoch: MemberEpoch) -> bool {
        ![JOIN_GROUP_MEMBER_EPOCH, self.epoch].contains(&epoch)
    }

    /// Whether this is a static member that has left temporarily.
    pub(crate) fn has_left(&self) -> bool {
        self.epoch == LEAVE_GROUP_STATIC_MEMBER_EPOCH
    }

    /// The state after a static member's temporary leave. Its partitions stay reserved for its
    /// replacement until the session expires.
    pub(crate) fn after_static_leave(&self) -> Self {
        // The next process rejoins in epoch 0, and holds these partitions from then on.
        let epochs = self.assigned.iter().map(|at| (at.clone(), JOIN_GROUP_MEMBER_EPOCH));
        Self {
            epoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH,
            pending_revocation: BTreeSet::new(),
            assignment_epochs: epochs.collect(),
            ..self.clone()
        }
    }
}
