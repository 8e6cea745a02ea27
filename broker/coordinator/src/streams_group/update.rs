//! The steps by which a heartbeat updates a Streams group. They only produce records: the group
//! itself changes when those are appended.

use std::time::Duration;

use protocol::{
    GroupEpoch, MemberEpoch, MemberId, Versioned,
    api::streams_group_heartbeat::{KeyValue, TaskOffset},
    bug,
    group_record::{CoordinatorRecord, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue},
};

use super::{
    Member, StreamsGroup,
    assignor::{self, Candidate},
    configuration::Configuration,
    reconciliation::{is_free, reconcile},
    tasks::{Task, Tasks},
    topology::Topology,
};
use crate::{Cause, GroupEvent, StreamsGroupConfig, consumer_group::Rejection, membership::Sender};

/// The limit on a member's metadata record.
const MEMBER_BYTES_MAX: usize = 128 << 10;

/// A view of the group with the pending changes applied.
pub(super) struct Update<'a> {
    group: &'a StreamsGroup,
    pub(super) member_id: MemberId,
    pub(super) member: Member,
    replaces: Option<MemberId>,
    epoch: GroupEpoch,
    assignment_epoch: GroupEpoch,
    /// The reason for a new group epoch.
    cause: Option<Cause>,
    have_topics_changed: bool,
    pub(super) records: Vec<CoordinatorRecord>,
}

impl<'a> Update<'a> {
    pub(super) fn new(
        group: &'a StreamsGroup,
        sender: Sender<StreamsGroupMemberMetadataValue>,
    ) -> Self {
        let Sender { member_id, member, replaces } = sender;
        let mut records = Vec::new();
        if let Some(predecessor) = &replaces {
            records.extend(group.member_tombstones(predecessor));
            records.push(group.target_record(&member_id, Some(&member.target)));
        }
        // An empty assignment precedes the first one, so that a waiting member never gets epoch 0.
        let epoch = group.epoch().max(GroupEpoch(1));
        let assignment_epoch = if group.is_empty() { epoch } else { group.assignment_epoch };
        if assignment_epoch != group.assignment_epoch {
            records.push(group.assignment_epoch_record(Some(assignment_epoch)));
        }
        let is_new = replaces.is_none() && !group.members.contains_key(&member_id);
        let cause = is_new.then(|| Cause::of(&member_id, Cause::JOINED));
        let have_topics_changed = false;
        Self {
            group,
            member_id,
            member,
            replaces,
            epoch,
            assignment_epoch,
            cause,
            have_topics_changed,
            records,
        }
    }

    fn is_other(&self, member_id: &MemberId) -> bool {
        *member_id != self.member_id && Some(member_id) != self.replaces.as_ref()
    }

    fn others(&self) -> impl Iterator<Item = (&'a MemberId, &'a Member)> {
        self.group.members.iter().filter(|(member_id, _)| self.is_other(member_id))
    }

    /// The other members that have an endpoint, and the sender in its updated state.
    pub(super) fn members_with_endpoints(&self) -> impl Iterator<Item = &Member> {
        let others = self.group.with_endpoint.iter().filter(|member_id| self.is_other(member_id));
        others.filter_map(|member_id| self.group.members.get(member_id)).chain([&self.member])
    }

    /// Whether the sender may get a task, given the other members that hold it.
    fn may_get(&self, task: &Task) -> bool {
        let holders = self.group.holders.get(&task.1).into_iter().flatten();
        let others = holders.filter(|member_id| self.is_other(member_id));
        let others = others.filter_map(|member_id| self.group.members.get(member_id));
        is_free(task, &self.member.metadata.process_id, others)
    }

    pub(super) fn update_member_metadata(
        &mut self,
        metadata: StreamsGroupMemberMetadataValue,
    ) -> Result<(), Rejection> {
        if self.group.members.get(&self.member_id).is_some_and(|it| it.metadata == metadata) {
            return Ok(());
        }
        if metadata.to_bytes(0).len() > MEMBER_BYTES_MAX {
            let message = format!("A member's ids and tags can't exceed {MEMBER_BYTES_MAX} bytes.");
            return Err(Rejection::invalid(message));
        }

        self.records.push(self.group.member_record(&self.member_id, Some(metadata.clone())));
        let before = std::mem::replace(&mut self.member.metadata, metadata);
        let after = &self.member.metadata;
        let has_moved = before.process_id != after.process_id;
        // A static member restarts, also on another host, without a rebalance.
        if after.instance_id.is_none()
            || has_moved
            || (&before.rack_id, &before.client_tags, before.topology_epoch)
                != (&after.rack_id, &after.client_tags, after.topology_epoch)
        {
            let changed = || Cause::of(&self.member_id, "a member changed its metadata");
            self.cause.get_or_insert_with(changed);
        }

        if has_moved {
            // The member is joining and runs no task. Its new process may already hold some of them.
            let assigned = self.member.current.assigned.iter();
            let kept = assigned.filter(|task| self.may_get(task));
            self.member.current.assigned = kept.cloned().collect();
        }
        Ok(())
    }

    /// Bumps the group epoch if a member, a topic or a setting of the assignor changed (KAFKA-19765).
    pub(super) fn maybe_bump_group_epoch(
        &mut self,
        topology: &Topology,
        configuration: &Configuration,
        assignment_configs: Vec<KeyValue>,
    ) -> Option<GroupEvent> {
        let before = &self.group.metadata;
        let after = StreamsGroupMetadataValue {
            epoch: GroupEpoch(self.epoch.0 + 1),
            metadata_hash: configuration.metadata_hash,
            // KAFKA-19661: the next coordinator describes the group before its first heartbeat.
            validated_topology_epoch: if configuration.is_ready() { topology.epoch } else { -1 },
            last_assignment_configs: Some(assignment_configs),
            ..Default::default()
        };
        self.have_topics_changed = (before.metadata_hash, before.validated_topology_epoch)
            != (after.metadata_hash, after.validated_topology_epoch);
        let cause = match self.cause.take() {
            Some(cause) => cause,
            None if self.have_topics_changed => Cause::new("the topology's topics changed"),
            None if before.last_assignment_configs != after.last_assignment_configs => {
                Cause::new("the group's configuration changed")
            }
            None => return None,
        };
        let (group, generation) = (self.group.id.clone(), self.epoch.0);
        self.epoch = after.epoch;
        self.records.push(self.group.group_record(Some(after)));
        Some(GroupEvent::RebalanceStarted { group_type: "streams", group, generation, cause })
    }

    /// The reason why a due target assignment waits for a later heartbeat. A change of the topics
    /// does not wait for the interval, since the old target may have tasks that no longer exist.
    pub(super) fn assignment_delay(
        &self,
        delayed_until: Duration,
        now: Duration,
        config: &StreamsGroupConfig,
    ) -> Option<&'static str> {
        let interval = self.group.size().assignment_interval(config.assignment_interval);
        let is_recent = self.group.assigned_at.is_some_and(|at| now < at + interval);
        if self.assignment_epoch == self.epoch {
            None
        } else if now < delayed_until {
            Some("The assignment waits for the initial rebalance delay.")
        } else if is_recent && !self.have_topics_changed && !self.group.is_empty() {
            Some("The assignment waits for the assignment interval.")
        } else {
            None
        }
    }

    /// Computes a new target assignment if the group epoch is ahead of the assignment epoch.
    /// `reported` is the task offsets in the sender's heartbeat.
    pub(super) fn maybe_update_target_assignment(
        &mut self,
        configuration: &Configuration,
        standbys: usize,
        reported: Option<&[TaskOffset]>,
    ) {
        if self.assignment_epoch == self.epoch {
            return;
        }
        let members = || self.others().chain([(&self.member_id, &self.member)]);
        let candidates = members().map(|(member_id, member)| {
            let known = self.group.task_offsets.get(member_id).map(|known| &known.offsets[..]);
            let reported = reported.filter(|_| *member_id == self.member_id);
            Candidate {
                member_id,
                process_id: &member.metadata.process_id,
                target: &member.target,
                offsets: reported.or(known).unwrap_or_default(),
            }
        });
        let targets = assignor::assign(candidates.collect(), configuration.tasks(), standbys);
        let changed = members().filter(|(member_id, member)| member.target != targets[member_id]);
        let records: Vec<CoordinatorRecord> = changed
            .map(|(member_id, _)| self.group.target_record(member_id, Some(&targets[member_id])))
            .collect();
        self.member.target = targets[&self.member_id].clone();
        self.records.extend(records);
        self.assignment_epoch = self.epoch;
        self.records.push(self.group.assignment_epoch_record(Some(self.epoch)));
    }

    /// Moves the member one step towards its target assignment, unless the heartbeat is a retry.
    pub(super) fn reconcile(&mut self, owned: Option<&Tasks>, is_retry: bool) {
        let (target_epoch, member) = (MemberEpoch(self.assignment_epoch.0), &self.member);
        if (!is_retry || bug!(RetriedHeartbeatAdvancesEpoch))
            && !member.current.is_reconciled_to(target_epoch)
        {
            let is_free = |task: &Task| self.may_get(task);
            self.member.current =
                reconcile(&member.current, target_epoch, &member.target, owned, is_free);
        }
        let (member_id, current) = (&self.member_id, &self.member.current);
        if self.group.members.get(member_id).is_none_or(|stored| stored.current != *current) {
            self.records.push(self.group.current_record(member_id, Some(current)));
        }
    }
}
