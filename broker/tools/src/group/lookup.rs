//! Describes a group of any type. Each type has its own API, which does not find the other types.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
    sync::Arc,
};

use client::{
    Admin,
    admin::{GroupDescription, GroupResults, MemberDescription},
    metadata_cache::Topic,
};
use protocol::{
    ErrorCode, GroupId, MemberId, TopicName, TopicPartition,
    api::{
        streams_group_describe::{DescribedGroup, Member},
        streams_group_heartbeat::TaskIds,
    },
};
use serde::Serialize;

/// A group's type, with the details that only this type has.
#[derive(Debug)]
pub(super) enum Kind {
    /// A classic or consumer group.
    Consumer,
    Share,
    Streams(BTreeMap<MemberId, Tasks>),
}

/// The tasks of a Streams member, each named as in Kafka Streams: subtopology, `_`, partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Tasks {
    /// The id of the member's process.
    pub(super) process: String,
    pub(super) active: Vec<String>,
    pub(super) standby: Vec<String>,
    pub(super) warmup: Vec<String>,
}

/// # Errors
/// GROUP_ID_NOT_FOUND if no type has the group.
pub(super) async fn describe(
    admin: &Admin,
    group: &GroupId,
) -> Result<(Kind, GroupDescription), client::Error> {
    let groups = slice::from_ref(group);
    let missing = match only(admin.describe_consumer_groups(groups).await) {
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => error,
        described => return Ok((Kind::Consumer, described?)),
    };
    if let Some(described) = share_group(admin, group).await? {
        return Ok((Kind::Share, described));
    }
    let described = found(admin.describe_streams_groups(groups).await)?.ok_or(missing)?;
    Ok(of_streams(described, &admin.list_topics().await?))
}

/// The groups with a member that is assigned a partition of the topic. Share groups are left out,
/// because their members have no positions of their own.
pub(crate) async fn groups_reading(
    admin: &Admin,
    topic: &TopicName,
) -> Result<Vec<GroupId>, client::Error> {
    let mut groups = Vec::new();
    for listed in admin.list_groups().await? {
        if &*listed.group_state == "Empty" || &*listed.group_type == "share" {
            continue;
        }

        let description = match Box::pin(describe(admin, &listed.group_id)).await {
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => continue,
            described => described?.1,
        };
        let mut assigned = description.members.values().flat_map(|member| &member.assignment);
        if assigned.any(|at| at.topic == *topic) {
            groups.push(listed.group_id);
        }
    }
    Ok(groups)
}

/// The group, if it is a share group.
pub(super) async fn share_group(
    admin: &Admin,
    group: &GroupId,
) -> Result<Option<GroupDescription>, client::Error> {
    found(admin.describe_share_groups(slice::from_ref(group)).await)
}

fn only<T>(mut results: GroupResults<T>) -> Result<T, client::Error> {
    results.pop_first().expect("each group has a result").1
}

/// A cluster that does not serve a type has no group of that type.
fn found<T>(results: GroupResults<T>) -> Result<Option<T>, client::Error> {
    use ErrorCode::{GroupIdNotFound, UnsupportedVersion};
    match only(results) {
        Err(client::Error::UnsupportedVersion { .. }) => Ok(None),
        Err(error) if matches!(error.code(), Some(GroupIdNotFound | UnsupportedVersion)) => {
            Ok(None)
        }
        described => described.map(Some),
    }
}

/// A member's assignment is the input partitions of its active tasks.
fn of_streams(group: DescribedGroup, topics: &[Arc<Topic>]) -> (Kind, GroupDescription) {
    let subtopologies = group.topology.and_then(|it| it.subtopologies).unwrap_or_default();
    let inputs = |member: &Member| {
        let mut partitions = BTreeSet::new();
        for tasks in &member.assignment.active_tasks {
            let subtopology =
                subtopologies.iter().find(|it| it.subtopology_id == tasks.subtopology_id);
            let names = subtopology.into_iter().flat_map(|it| {
                it.source_topics
                    .iter()
                    .chain(it.repartition_source_topics.iter().map(|it| &it.name))
            });
            for topic in names.filter_map(|name| topics.iter().find(|it| it.name == *name)) {
                // The topics of a subtopology may differ in their number of partitions.
                let existing =
                    tasks.partitions.iter().filter(|it| topic.partitions.contains_key(it));
                let at = |&partition| TopicPartition { topic: topic.name.clone(), partition };
                partitions.extend(existing.map(at));
            }
        }
        partitions
    };
    let (mut members, mut tasks) = (BTreeMap::new(), BTreeMap::new());
    for member in group.members {
        let description = MemberDescription {
            assignment: inputs(&member),
            instance_id: member.instance_id,
            client_id: member.client_id,
            client_host: member.client_host,
        };
        members.insert(member.member_id.clone(), description);
        let assigned = Tasks {
            process: member.process_id,
            active: task_names(&member.assignment.active_tasks),
            standby: task_names(&member.assignment.standby_tasks),
            warmup: task_names(&member.assignment.warmup_tasks),
        };
        tasks.insert(member.member_id, assigned);
    }
    let description = GroupDescription {
        state: group.group_state,
        protocol_type: "streams".to_owned(),
        assignor: group.assignor_name.unwrap_or_default(),
        members,
    };
    (Kind::Streams(tasks), description)
}

fn task_names(tasks: &[TaskIds]) -> Vec<String> {
    let ids = tasks.iter().flat_map(|it| it.partitions.iter().map(|at| (&it.subtopology_id, at)));
    let ids: BTreeSet<_> = ids.collect();
    ids.into_iter().map(|(subtopology, partition)| format!("{subtopology}_{partition}")).collect()
}
