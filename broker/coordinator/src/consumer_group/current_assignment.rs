//! A member's current assignment, and its reconciliation with the target assignment.
//!
//! ```text
//!            ┌──────────── the target has changed ─────────────┐
//!            v                                                 │
//! UnrevokedPartitions ── the member has ──> UnreleasedPartitions ── others have ──> Stable
//!                        revoked them                              revoked theirs
//! ```

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    MemberEpoch, TopicId, bug,
    group_record::{
        ConsumerGroupCurrentMemberAssignmentValue, MEMBER_STABLE, MEMBER_UNRELEASED_PARTITIONS,
        MEMBER_UNREVOKED_PARTITIONS, TopicPartitions,
    },
};

use super::assignment::{Assignment, Partition, from_record, to_record};

/// A member's reconciliation state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) enum State {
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
pub(super) struct CurrentAssignment {
    pub(super) state: State,
    pub(super) epoch: MemberEpoch,
    /// A member that missed the response with its new epoch retries with this one.
    pub(super) previous_epoch: MemberEpoch,
    pub(super) assigned: Assignment,
    /// No other member gets these before this one acknowledges their revocation.
    pub(super) pending_revocation: Assignment,
    /// The epoch since which the member has held each partition of both sets (KIP-1251).
    pub(super) assignment_epochs: BTreeMap<Partition, MemberEpoch>,
}

impl CurrentAssignment {
    /// All partitions that the member holds: assigned, or pending revocation.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.assigned.iter().chain(&self.pending_revocation)
    }

    /// Whether the member has held the partition without interruption since `epoch`.
    pub(super) fn has_held_since(&self, partition: &Partition, epoch: MemberEpoch) -> bool {
        self.assignment_epochs.get(partition).is_some_and(|assigned_in| *assigned_in <= epoch)
    }

    /// Limits `assignment_epochs` to the partitions held, and gives `epoch` to those without one.
    pub(super) fn with_new_partitions_at(self, epoch: MemberEpoch) -> Self {
        let epoch_of = |partition: &Partition| {
            (*partition, self.assignment_epochs.get(partition).copied().unwrap_or(epoch))
        };
        let assignment_epochs = self.partitions().map(epoch_of).collect();
        Self { assignment_epochs, ..self }
    }

    pub(super) fn is_reconciled_to(&self, epoch: MemberEpoch) -> bool {
        self.state == State::Stable && self.epoch == epoch
    }

    /// The next step towards the target assignment.
    ///
    /// `owned` is the partitions that the heartbeat reports, if it reports any. `is_free` says
    /// whether no other member holds a partition.
    pub(super) fn reconcile(
        &self,
        target_epoch: MemberEpoch,
        target: &Assignment,
        owned: Option<&Assignment>,
        is_free: impl Fn(&Partition) -> bool,
    ) -> Self {
        let still_has = |revoked: &Assignment| {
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
        let kept: Assignment = self.assigned.intersection(target).copied().collect();
        let revoked: Assignment = self.assigned.difference(target).copied().collect();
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
        let (free, taken): (Assignment, Assignment) = target
            .difference(&kept)
            .copied()
            .partition(|partition| is_free(partition) || bug!(AssignBeforeRevocation));
        let next = Self {
            state: if taken.is_empty() { State::Stable } else { State::UnreleasedPartitions },
            epoch: target_epoch,
            previous_epoch,
            assigned: kept.union(&free).copied().collect(),
            pending_revocation: Assignment::new(),
            assignment_epochs,
        };
        next.with_new_partitions_at(target_epoch)
    }

    /// Adds the partitions of topics outside `subscribed` to the revocation in progress.
    pub(super) fn revoke_unsubscribed(&mut self, subscribed: &BTreeSet<TopicId>) {
        let assigned = std::mem::take(&mut self.assigned).into_iter();
        let (kept, revoked): (Assignment, Assignment) =
            assigned.partition(|(topic_id, _)| subscribed.contains(topic_id));
        self.assigned = kept;
        self.pending_revocation.extend(revoked);
    }

    pub(super) fn to_record(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: match self.state {
                State::Stable => MEMBER_STABLE,
                State::UnrevokedPartitions => MEMBER_UNREVOKED_PARTITIONS,
                State::UnreleasedPartitions => MEMBER_UNRELEASED_PARTITIONS,
            },
            assigned_partitions: self.to_record_with_epochs(&self.assigned),
            partitions_pending_revocation: self.to_record_with_epochs(&self.pending_revocation),
        }
    }

    fn to_record_with_epochs(&self, partitions: &Assignment) -> Vec<TopicPartitions> {
        let mut topics = to_record(partitions);
        for topic in &mut topics {
            let epoch_of = |index: &_| self.assignment_epochs.get(&(topic.topic_id, *index));
            topic.assignment_epochs =
                topic.partitions.iter().map(|index| epoch_of(index).copied()).collect();
        }
        topics
    }

    pub(super) fn from_record(value: &ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let topics = value.assigned_partitions.iter().chain(&value.partitions_pending_revocation);
        let current = Self {
            state: match value.state {
                MEMBER_STABLE => State::Stable,
                MEMBER_UNRELEASED_PARTITIONS => State::UnreleasedPartitions,
                // An unknown state is treated as the most restrictive one.
                _ => State::UnrevokedPartitions,
            },
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            assigned: from_record(&value.assigned_partitions),
            pending_revocation: from_record(&value.partitions_pending_revocation),
            assignment_epochs: topics.flat_map(recorded_epochs).collect(),
        };
        // Older brokers record no assignment epochs. The member epoch is a safe upper bound.
        current.with_new_partitions_at(value.member_epoch.max(MemberEpoch(0)))
    }
}

/// The assignment epochs of one topic; none unless the record has one for each partition.
fn recorded_epochs(topic: &TopicPartitions) -> impl Iterator<Item = (Partition, MemberEpoch)> {
    let epochs = topic.assignment_epochs.as_ref();
    let epochs = epochs.filter(|epochs| epochs.len() == topic.partitions.len());
    let partitions = topic.partitions.iter().map(|index| (topic.topic_id, *index));
    partitions.zip(epochs.into_iter().flatten().copied())
}
