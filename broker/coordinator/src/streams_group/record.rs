//! A Streams group's records, in Kafka's formats, and their replay.

use std::{sync::Arc, time::Duration};

use protocol::{
    GroupEpoch, GroupId, MemberEpoch, MemberId,
    api::streams_group_topology_description_update::TopologyDescription,
    group_record::{
        CoordinatorRecord, StoredTaskIds, StreamsGroupCurrentMemberAssignmentKey,
        StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataKey,
        StreamsGroupMemberMetadataValue, StreamsGroupMetadataKey, StreamsGroupMetadataValue,
        StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue,
        StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue,
        StreamsGroupTopologyKey, StreamsGroupTopologyValue,
    },
};

use super::{
    StreamsGroup,
    tasks::{Role, Task, Tasks, by_subtopology, tasks_of},
    topology::Topology,
};
use crate::{
    GroupConfig,
    membership::{CurrentAssignment, State},
};

const STABLE: i8 = 1;
const UNREVOKED_TASKS: i8 = 2;
const UNRELEASED_TASKS: i8 = 3;

/// The id of the Streams group that a record belongs to, if any, and whether it is a tombstone.
pub(crate) fn streams_group_of(record: &CoordinatorRecord) -> Option<(&GroupId, bool)> {
    use CoordinatorRecord::*;
    match record {
        StreamsGroupMetadata(key, value) => Some((&key.group_id, value.is_none())),
        StreamsGroupMemberMetadata(key, value) => Some((&key.group_id, value.is_none())),
        StreamsGroupTargetAssignmentMetadata(key, value) => Some((&key.group_id, value.is_none())),
        StreamsGroupTargetAssignmentMember(key, value) => Some((&key.group_id, value.is_none())),
        StreamsGroupCurrentMemberAssignment(key, value) => Some((&key.group_id, value.is_none())),
        StreamsGroupTopology(key, value) => Some((&key.group_id, value.is_none())),
        _ => None,
    }
}

impl StreamsGroup {
    /// Applies a record written at `now`. The latest record of each key is enough, in any order: a
    /// record only changes its own member's entries in `holders` (KAFKA-19862).
    pub(crate) fn replay(
        &mut self,
        record: &CoordinatorRecord,
        now: Duration,
        config: &GroupConfig,
    ) {
        self.endpoint_epoch = None;
        match record {
            CoordinatorRecord::StreamsGroupMetadata(_, Some(value)) => {
                self.metadata = value.clone()
            }
            CoordinatorRecord::StreamsGroupTargetAssignmentMetadata(_, Some(value)) => {
                (self.assignment_epoch, self.assigned_at) = (value.assignment_epoch, Some(now));
            }
            CoordinatorRecord::StreamsGroupMemberMetadata(key, Some(value)) => {
                if value.user_endpoint.is_some() {
                    self.with_endpoint.insert(key.member_id.clone());
                } else {
                    self.with_endpoint.remove(&key.member_id);
                }
                self.members.upsert(&key.member_id, |member| {
                    member.metadata = value.clone();
                    member.renew_session(now, config);
                });
            }
            CoordinatorRecord::StreamsGroupMemberMetadata(key, None) => {
                self.replay_current_assignment(&key.member_id, CurrentAssignment::default(), now);
                self.members.remove(&key.member_id);
                self.with_endpoint.remove(&key.member_id);
                self.task_offsets.remove(&key.member_id);
            }
            CoordinatorRecord::StreamsGroupTargetAssignmentMember(key, Some(value)) => {
                let target = from_record(&value.active_tasks, &value.standby_tasks);
                self.members.upsert(&key.member_id, |member| member.target = target);
            }
            CoordinatorRecord::StreamsGroupCurrentMemberAssignment(key, Some(value)) => {
                self.replay_current_assignment(&key.member_id, current_from_record(value), now);
            }
            CoordinatorRecord::StreamsGroupTopology(_, value) => {
                let value = value.as_ref();
                self.topology =
                    value.map(|it| Arc::new(Topology::new(it.epoch, it.subtopologies.clone())));
                self.description = value.and_then(|it| it.description.clone()).map(Arc::new);
                self.has_received_description = self.description.is_some();
                (self.configuration, self.topic_creation) = Default::default();
            }
            _ => {}
        }
    }

    fn replay_current_assignment(
        &mut self,
        member_id: &MemberId,
        current: CurrentAssignment<Task>,
        now: Duration,
    ) {
        let holders = &mut self.holders;
        self.members.upsert(member_id, |member| {
            for (_, task_id) in member.current.partitions() {
                let Some(members) = holders.get_mut(task_id) else { continue };
                members.remove(member_id);
                if members.is_empty() {
                    holders.remove(task_id);
                }
            }
            for (_, task_id) in current.partitions() {
                holders.entry(task_id.clone()).or_default().insert(member_id.clone());
            }

            member.current = current;
            member.schedule_revocation_timeout(now);
        });
    }

    pub(super) fn group_record(
        &self,
        value: Option<StreamsGroupMetadataValue>,
    ) -> CoordinatorRecord {
        let key = StreamsGroupMetadataKey { group_id: self.id.clone() };
        CoordinatorRecord::StreamsGroupMetadata(key, value)
    }

    pub(super) fn assignment_epoch_record(&self, epoch: Option<GroupEpoch>) -> CoordinatorRecord {
        let key = StreamsGroupTargetAssignmentMetadataKey { group_id: self.id.clone() };
        let value =
            |assignment_epoch| StreamsGroupTargetAssignmentMetadataValue { assignment_epoch };
        CoordinatorRecord::StreamsGroupTargetAssignmentMetadata(key, epoch.map(value))
    }

    pub(super) fn topology_record(
        &self,
        topology: Option<&Topology>,
        description: Option<TopologyDescription>,
    ) -> CoordinatorRecord {
        let value = topology.map(|topology| StreamsGroupTopologyValue {
            epoch: topology.epoch,
            subtopologies: topology.subtopologies.clone(),
            description,
        });
        let key = StreamsGroupTopologyKey { group_id: self.id.clone() };
        CoordinatorRecord::StreamsGroupTopology(key, value)
    }

    pub(super) fn member_record(
        &self,
        member_id: &MemberId,
        value: Option<StreamsGroupMemberMetadataValue>,
    ) -> CoordinatorRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let key = StreamsGroupMemberMetadataKey { group_id, member_id };
        CoordinatorRecord::StreamsGroupMemberMetadata(key, value)
    }

    pub(super) fn target_record(
        &self,
        member_id: &MemberId,
        target: Option<&Tasks>,
    ) -> CoordinatorRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let value = target.map(|target| StreamsGroupTargetAssignmentMemberValue {
            active_tasks: to_record(target, Role::Active, |_| None),
            standby_tasks: to_record(target, Role::Standby, |_| None),
            warmup_tasks: Vec::new(),
        });
        let key = StreamsGroupTargetAssignmentMemberKey { group_id, member_id };
        CoordinatorRecord::StreamsGroupTargetAssignmentMember(key, value)
    }

    pub(super) fn current_record(
        &self,
        member_id: &MemberId,
        current: Option<&CurrentAssignment<Task>>,
    ) -> CoordinatorRecord {
        let (group_id, member_id) = (self.id.clone(), member_id.clone());
        let key = StreamsGroupCurrentMemberAssignmentKey { group_id, member_id };
        CoordinatorRecord::StreamsGroupCurrentMemberAssignment(key, current.map(current_to_record))
    }

    /// The records that delete a member.
    pub(super) fn member_tombstones(&self, member_id: &MemberId) -> [CoordinatorRecord; 3] {
        [
            self.current_record(member_id, None),
            self.target_record(member_id, None),
            self.member_record(member_id, None),
        ]
    }

    /// The records that delete an empty group.
    pub(crate) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        let topology = self.topology_record(None, None);
        vec![topology, self.assignment_epoch_record(None), self.group_record(None)]
    }
}

fn to_record(
    tasks: &Tasks,
    role: Role,
    epoch_of: impl Fn(&Task) -> Option<MemberEpoch>,
) -> Vec<StoredTaskIds> {
    let stored = by_subtopology(tasks, role).into_iter().map(|(id, partitions)| {
        let assignment_epochs = tasks_of(role, id, &partitions).map(|it| epoch_of(&it)).collect();
        StoredTaskIds { subtopology_id: id.as_ref().to_owned(), partitions, assignment_epochs }
    });
    stored.collect()
}

fn from_record(active: &[StoredTaskIds], standby: &[StoredTaskIds]) -> Tasks {
    let active = active.iter().map(|ids| (Role::Active, ids));
    let lists = active.chain(standby.iter().map(|ids| (Role::Standby, ids)));
    lists.flat_map(|(role, ids)| tasks_of(role, &ids.subtopology_id, &ids.partitions)).collect()
}

fn current_to_record(
    current: &CurrentAssignment<Task>,
) -> StreamsGroupCurrentMemberAssignmentValue {
    let active =
        |tasks| to_record(tasks, Role::Active, |task| current.assignment_epochs.get(task).copied());
    let standby = |tasks| to_record(tasks, Role::Standby, |_| None);
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: match current.state {
            State::Stable => STABLE,
            State::UnrevokedPartitions => UNREVOKED_TASKS,
            State::UnreleasedPartitions => UNRELEASED_TASKS,
        },
        active_tasks: active(&current.assigned),
        standby_tasks: standby(&current.assigned),
        active_tasks_pending_revocation: active(&current.pending_revocation),
        standby_tasks_pending_revocation: standby(&current.pending_revocation),
        ..Default::default()
    }
}

fn current_from_record(
    value: &StreamsGroupCurrentMemberAssignmentValue,
) -> CurrentAssignment<Task> {
    let revoking = &value.active_tasks_pending_revocation;
    let epochs = value.active_tasks.iter().chain(revoking).flat_map(|ids| {
        let tasks = tasks_of(Role::Active, &ids.subtopology_id, &ids.partitions);
        tasks.zip(ids.assignment_epochs.iter().flatten().copied())
    });
    let current = CurrentAssignment {
        state: match value.state {
            STABLE => State::Stable,
            UNRELEASED_TASKS => State::UnreleasedPartitions,
            // An unknown state is treated as the most restrictive one.
            _ => State::UnrevokedPartitions,
        },
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        assigned: from_record(&value.active_tasks, &value.standby_tasks),
        pending_revocation: from_record(revoking, &value.standby_tasks_pending_revocation),
        assignment_epochs: epochs.collect(),
    };
    current.with_new_partitions_at(value.member_epoch.max(MemberEpoch(0)))
}
