//! Leader and follower transitions, driven by the partition state from the controller.

use std::{ops::Range, time::Duration};

use metadata::{LeaderRecoveryState, Partition};
use protocol::{BrokerId, LeaderEpoch, Offset, PartitionEpoch};

use super::{Advance, Replica, initial_copy::InitialCopy};
use crate::Leader;

/// A partition's state as committed by the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// Increases with every change of the partition's state.
    pub partition_epoch: PartitionEpoch,
    /// Increases with every leader election.
    pub leader_epoch: LeaderEpoch,
    /// The leader, or -1.
    pub leader: BrokerId,
    /// All replicas.
    pub replicas: Vec<BrokerId>,
    /// The members of `replicas` that a reassignment is adding (KIP-455).
    pub adding_replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Whether the leader was elected uncleanly and no other replica has joined the ISR since
    /// (KIP-704).
    pub is_recovering: bool,
}

impl From<&Partition> for Assignment {
    fn from(registration: &Partition) -> Self {
        Self {
            partition_epoch: registration.partition_epoch,
            leader_epoch: registration.leader_epoch,
            leader: registration.leader.unwrap_or(BrokerId(-1)),
            replicas: registration.replicas.clone(),
            adding_replicas: registration.adding_replicas.clone(),
            isr: registration.isr.clone(),
            is_recovering: registration.leader_recovery_state == LeaderRecoveryState::Recovering,
        }
    }
}

/// A replica's current role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// A follower, possibly of a partition without a leader. An offline replica has no leader.
    Follower {
        /// The leader, if there is one.
        leader: Option<BrokerId>,
    },
    /// The partition leader.
    Leader(Box<Leader>),
}

/// The role change that an assignment caused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// No change: the assignment is stale, a duplicate, or doesn't affect this follower.
    None,
    /// The replica became leader of a new epoch. The leader epoch checkpoint must record the start
    /// offset before the first append.
    LeaderEpochStarted {
        /// The new leader epoch.
        leader_epoch: LeaderEpoch,
        /// The epoch's start offset: the current log end offset.
        start_offset: Offset,
    },
    /// The replica remains leader in the same epoch, with a changed replica set or ISR.
    ReplicasChanged,
    /// The replica became a follower in a new epoch.
    Following {
        /// The leader, if there is one.
        leader: Option<BrokerId>,
        /// The new leader epoch.
        leader_epoch: LeaderEpoch,
    },
}

/// The result of applying an assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct Assigned {
    /// The role change. Unless it is [`Transition::None`], every delayed produce must be rechecked.
    pub transition: Transition,
    /// Set if the high watermark or last stable offset moved.
    pub advance: Option<Advance>,
}

impl Replica {
    /// Records the partition's state from a metadata image. Its assignment is pending until
    /// [`Replica::update_role`]. The first call returns the ranges that the log must check.
    pub fn receive_metadata(&mut self, listed: &Partition) -> Option<Vec<Range<Offset>>> {
        self.electable = [&listed.isr[..], &listed.elr].concat();
        self.receive(listed.into());
        self.damage.apply_metadata(self.local, listed)
    }

    /// Whether the current assignment has this replica in the ISR.
    pub fn is_in_isr(&self) -> bool {
        self.assignment().is_some_and(|assignment| assignment.isr.contains(&self.local))
    }

    /// Whether this leader may have been replaced: other replicas are electable, and none of them
    /// has fetched since `since`.
    #[must_use]
    pub fn is_unfollowed_since(&self, since: Duration) -> bool {
        let Ok(leader) = self.leader() else { return false };

        let mut others = self.electable.iter().filter(|broker| **broker != self.local).peekable();
        others.peek().is_some() && others.all(|broker| !leader.has_fetched_since(*broker, since))
    }

    /// Makes a leader refuse its clients, so that they look for its successor. A fetch from an ISR
    /// member ends that.
    pub fn set_cut_off(&mut self, is_cut_off: bool) {
        if let Role::Leader(leader) = &mut self.role {
            leader.is_cut_off = is_cut_off;
        }
    }

    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.is_cut_off)
    }

    /// Whether this replica is the leader in that epoch.
    pub fn leads_in(&self, epoch: LeaderEpoch) -> bool {
        self.leader().is_ok() && self.leader_epoch == epoch
    }

    /// Clears the record of a lost log tail, and returns its offsets, once the replica leads or has
    /// fetched the committed part of that tail again.
    pub fn end_lost_tail(
        &mut self,
        leader_high_watermark: Option<Offset>,
    ) -> Option<Range<Offset>> {
        let end = self.log.log_end_offset;
        let committed = if self.leader().is_ok() { end } else { leader_high_watermark? };
        self.damage.end_lost_tail(end, committed)
    }

    /// Applies partition state from the controller. Late and duplicate assignments are ignored, by
    /// partition epoch. `now` is monotonic time, with the same origin in all calls.
    pub(super) fn assign(&mut self, assignment: &Assignment, now: Duration) -> Assigned {
        let is_stale = Some(assignment.partition_epoch) <= self.partition_epoch();
        if is_stale || !self.is_online() {
            return Assigned { transition: Transition::None, advance: None };
        }

        let before = self.visible_offsets();
        let leader_epoch = assignment.leader_epoch;
        let is_new_leader_epoch = leader_epoch != self.leader_epoch;
        assert!(leader_epoch >= self.leader_epoch, "the leader epoch must not decrease");

        self.assignment = Some(assignment.clone());
        if assignment.leader >= BrokerId(0) {
            self.damage.leader_known(is_new_leader_epoch);
        }
        self.leader_epoch = leader_epoch;

        // An adding replica keeps the progress of its initial copy until it joins the ISR.
        let is_copying = assignment.adding_replicas.contains(&self.local)
            && !assignment.isr.contains(&self.local);
        if !is_copying {
            self.initial_copy = None;
        } else if self.initial_copy.is_none() {
            self.initial_copy = Some(InitialCopy::Behind);
        }

        let transition = if assignment.leader == self.local {
            self.make_leader(assignment, is_new_leader_epoch, now)
        } else {
            self.make_follower(assignment, is_new_leader_epoch)
        };

        // A guard is valid only within one leadership: another leader may append markers.
        let keeps_role = matches!(transition, Transition::None | Transition::ReplicasChanged);
        if !keeps_role && let Some(verifications) = &mut self.verifications {
            verifications.clear();
        }

        Assigned { transition, advance: self.maybe_increment_high_watermark(before) }
    }

    fn make_leader(
        &mut self,
        assignment: &Assignment,
        is_new_leader_epoch: bool,
        now: Duration,
    ) -> Transition {
        let start_offset = self.log.log_end_offset;
        match &mut self.role {
            Role::Leader(leader) if !is_new_leader_epoch => {
                leader.update_assignment(assignment);
                Transition::ReplicasChanged
            }
            // Follower progress from an earlier leader epoch is not valid in this one (KIP-320).
            role => {
                self.is_vouched_for = true;
                *role =
                    Role::Leader(Box::new(Leader::new(self.local, assignment, start_offset, now)));
                Transition::LeaderEpochStarted { leader_epoch: self.leader_epoch, start_offset }
            }
        }
    }

    fn make_follower(&mut self, assignment: &Assignment, is_new_leader_epoch: bool) -> Transition {
        let leader = (assignment.leader >= BrokerId(0)).then_some(assignment.leader);
        let role = Role::Follower { leader };
        let is_unchanged = !is_new_leader_epoch && self.role == role;
        self.role = role;

        if is_unchanged {
            Transition::None
        } else {
            Transition::Following { leader, leader_epoch: self.leader_epoch }
        }
    }

    /// Stops leading or following until the next assignment.
    pub(super) fn resign(&mut self) {
        self.role = Role::Follower { leader: None };
        if let Some(verifications) = &mut self.verifications {
            verifications.clear();
        }
    }
}
