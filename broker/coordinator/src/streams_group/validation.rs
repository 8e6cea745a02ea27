//! The checks of a heartbeat and its topology that need no group state.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, Versioned,
    api::streams_group_heartbeat::{self, StreamsGroupHeartbeatRequest, Subtopology, TaskIds},
    group_record::StreamsGroupTopologyValue,
};

use super::{
    tasks::TASKS_MAX,
    topology::{Topology, inputs, topology_topics},
};
use crate::{
    consumer_group::Rejection,
    membership::{JOIN_GROUP_MEMBER_EPOCH, NAME_BYTES_MAX, check_ids, check_leave_epoch},
};

/// The limit on a topology's record, which shares a batch with the first assignment.
const TOPOLOGY_BYTES_MAX: usize = 512 << 10;
/// The limits that bound the time to configure a topology.
const SUBTOPOLOGIES_MAX: usize = 1000;
const TOPICS_MAX: usize = 5000;
/// Every assignment record repeats these ids. Kafka Streams uses small numbers.
const SUBTOPOLOGY_ID_BYTES_MAX: usize = 255;

/// Validates a heartbeat request. The caller checks the names of the topology's topics.
pub(crate) fn check_heartbeat(request: &StreamsGroupHeartbeatRequest) -> Result<(), Rejection> {
    let invalid = |message: &str| Err(Rejection::invalid(message));
    let (group_id, member_id) = (&request.group_id, &request.member_id);
    let instance = request.instance_id.as_ref();
    check_ids(group_id, Some(member_id), instance, request.rack_id.as_deref())?;
    check_leave_epoch(request.member_epoch, instance)?;
    if group_id.as_str().len().max(member_id.as_str().len()) > NAME_BYTES_MAX {
        return invalid(&format!(
            "GroupId and MemberId can't be longer than {NAME_BYTES_MAX} bytes."
        ));
    }
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    if lists.iter().any(|list| list.is_some() != lists[0].is_some()) {
        return invalid("ActiveTasks, StandbyTasks and WarmupTasks must be all null or all set.");
    }
    let owned = || lists.iter().flat_map(|list| list.iter().flatten());
    let offsets = [&request.task_offsets, &request.task_end_offsets];
    if owned().map(|ids: &TaskIds| ids.partitions.len().max(1)).sum::<usize>() > TASKS_MAX
        || offsets.into_iter().flatten().any(|offsets| offsets.len() > TASKS_MAX)
    {
        return invalid(&format!("A heartbeat can't name more than {TASKS_MAX} tasks."));
    }
    if owned().any(|ids| ids.subtopology_id.len() > SUBTOPOLOGY_ID_BYTES_MAX) {
        return invalid("An owned task has a subtopology id that no topology can have.");
    }
    match (&request.topology, request.member_epoch == JOIN_GROUP_MEMBER_EPOCH) {
        (None, false) => Ok(()),
        (Some(_), false) => invalid("Topology can only be set when joining."),
        (None, true) => invalid("Topology must be set when joining."),
        _ if request.rebalance_timeout_ms == -1 => {
            invalid("RebalanceTimeoutMs must be set when joining.")
        }
        _ if lists[0].is_none() || owned().next().is_some() => {
            invalid("ActiveTasks, StandbyTasks and WarmupTasks must be empty when joining.")
        }
        (Some(_), true) => Ok(()),
    }
}

/// Validates the topology of a join.
pub(super) fn checked_topology(
    topology: &streams_group_heartbeat::Topology,
) -> Result<Topology, Rejection> {
    let invalid = |message: String| Rejection::new(ErrorCode::StreamsInvalidTopology, message);
    let (epoch, subtopologies) = (topology.epoch, &topology.subtopologies);
    if subtopologies.iter().any(|subtopology| !subtopology.source_topic_regex.is_empty()) {
        return Err(Rejection::invalid("Regular expressions for source topics are not supported."));
    }
    if epoch < 0 {
        return Err(invalid(format!("The topology epoch {epoch} is negative.")));
    }
    let too_large = || {
        invalid(format!(
            "The topology is too large. The limits are {SUBTOPOLOGIES_MAX} subtopologies, \
             {TOPICS_MAX} topics and {TOPOLOGY_BYTES_MAX} bytes."
        ))
    };
    if subtopologies.len() > SUBTOPOLOGIES_MAX
        || topology_topics(subtopologies).count() > TOPICS_MAX
    {
        return Err(too_large());
    }
    let subtopologies = subtopologies.clone();
    let value = StreamsGroupTopologyValue { epoch, subtopologies, description: None };
    if value.to_bytes(0).len() > TOPOLOGY_BYTES_MAX {
        return Err(too_large());
    }
    let mut ids = BTreeSet::new();
    for subtopology in &value.subtopologies {
        let id = &subtopology.subtopology_id;
        if id.len() > SUBTOPOLOGY_ID_BYTES_MAX || !ids.insert(id) {
            return Err(invalid(format!(
                "Subtopology ids must be unique, and at most {SUBTOPOLOGY_ID_BYTES_MAX} bytes long."
            )));
        }
        check_subtopology(subtopology)
            .map_err(|fault| invalid(format!("Subtopology {id} {fault}.")))?;
    }
    let topology = Topology::new(epoch, value.subtopologies);
    let mut counts = topology.source_topics().into_iter().map(|name| (name.clone(), 1)).collect();
    topology.derive_repartition_counts(&mut counts).map_err(|name| {
        invalid(format!(
            "The partition count of repartition topic {name} cannot be derived: no subtopology \
             writes it, or it is part of a cycle."
        ))
    })?;
    Ok(topology)
}

fn check_subtopology(subtopology: &Subtopology) -> Result<(), String> {
    if inputs(subtopology).next().is_none() {
        return Err("has no source topic".to_owned());
    }
    let repartitions = &subtopology.repartition_source_topics;
    if let Some(topic) = subtopology.state_changelog_topics.iter().find(|it| it.partitions != 0) {
        return Err(format!("sets a partition count for changelog topic {}", topic.name));
    }
    if let Some(topic) = repartitions.iter().find(|topic| topic.partitions < 0) {
        return Err(format!("sets a negative partition count for topic {}", topic.name));
    }
    let are_below = |indexes: &[i16], length: usize| {
        indexes.iter().all(|index| usize::try_from(*index).is_ok_and(|index| index < length))
    };
    let are_in_range = subtopology.copartition_groups.iter().all(|group| {
        are_below(&group.source_topics, subtopology.source_topics.len())
            && are_below(&group.repartition_source_topics, repartitions.len())
            && group.source_topic_regex.is_empty()
    });
    match are_in_range {
        true => Ok(()),
        false => Err("has a copartition group with an index out of range".to_owned()),
    }
}
