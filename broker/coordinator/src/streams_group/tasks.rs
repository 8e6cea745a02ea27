//! Sets of tasks in their roles, and their record and wire forms.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{PartitionIndex, api::streams_group_heartbeat::TaskIds};

/// The limit on a topology's tasks, so that an assignment fits in one batch.
pub(super) const TASKS_MAX: usize = 20_000;

/// A subtopology's id and a partition of its inputs.
pub(super) type TaskId = (Arc<str>, PartitionIndex);

/// The role in which a member runs a task. As in Kafka 4.4, no warm-up task is assigned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    #[default]
    Active,
    Standby,
}

/// The unit of assignment.
pub(super) type Task = (Role, TaskId);

pub(super) type Tasks = BTreeSet<Task>;

/// The tasks of one subtopology in one role.
pub(super) fn tasks_of<'a>(
    role: Role,
    subtopology_id: &str,
    partitions: &'a [PartitionIndex],
) -> impl Iterator<Item = Task> + use<'a> {
    let subtopology_id: Arc<str> = subtopology_id.into();
    partitions.iter().map(move |partition| (role, (Arc::clone(&subtopology_id), *partition)))
}

/// The partitions of the tasks in one role, by subtopology.
pub(super) fn by_subtopology(
    tasks: &Tasks,
    role: Role,
) -> BTreeMap<&Arc<str>, Vec<PartitionIndex>> {
    let mut subtopologies: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (_, (subtopology_id, partition)) in tasks.iter().filter(|task| task.0 == role) {
        subtopologies.entry(subtopology_id).or_default().push(*partition);
    }
    subtopologies
}

pub(super) fn to_wire(tasks: &Tasks, role: Role) -> Vec<TaskIds> {
    let to_wire = |(id, partitions): (&Arc<str>, _)| TaskIds {
        subtopology_id: id.as_ref().to_owned(),
        partitions,
    };
    by_subtopology(tasks, role).into_iter().map(to_wire).collect()
}

pub(super) fn from_wire(role: Role, tasks: &[TaskIds]) -> impl Iterator<Item = Task> {
    tasks.iter().flat_map(move |ids| tasks_of(role, &ids.subtopology_id, &ids.partitions))
}
