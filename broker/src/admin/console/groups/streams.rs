//! The parts of a Streams group that other groups lack: its topology and its members' tasks.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::{GroupDescription, MemberDescription};
use protocol::{
    MemberId, TopicName, TopicPartition,
    api::{
        streams_group_describe::{self, DescribedGroup},
        streams_group_heartbeat::{TaskIds, TopicInfo},
    },
};
use serde::Serialize;
use serde_json::{Value, json};

use super::description::{Group, Kind};
use crate::admin::console::{
    listing::{Listing, PartitionSet},
    source::Source,
};

pub(super) struct Streams {
    pub(super) tasks: BTreeMap<MemberId, Tasks>,
    subtopologies: Vec<Subtopology>,
}

/// A member's tasks. The sets have a subtopology's id in place of a topic.
#[derive(Serialize)]
pub(super) struct Tasks {
    process_id: String,
    active: PartitionSet,
    standby: PartitionSet,
    warmup: PartitionSet,
}

/// It has only the topics that the viewer may describe.
#[derive(Serialize)]
struct Subtopology {
    id: String,
    sources: Vec<String>,
    repartition_sources: Vec<String>,
    repartition_sinks: Vec<String>,
    changelogs: Vec<String>,
}

impl Streams {
    /// A member's assignment is the input partitions of its active tasks.
    pub(super) fn group(source: &Source<'_>, group: DescribedGroup) -> Group {
        let described = group.topology.and_then(|it| it.subtopologies).unwrap_or_default();
        let subtopologies: Vec<_> =
            described.into_iter().map(|it| Subtopology::new(source, it)).collect();
        let by_id: BTreeMap<_, _> = subtopologies.iter().map(|it| (it.id.as_str(), it)).collect();
        let (mut members, mut tasks) = (BTreeMap::new(), BTreeMap::new());
        for member in group.members {
            let (own, mut assignment) = (member.assignment, BTreeSet::new());
            for active in &own.active_tasks {
                if let Some(subtopology) = by_id.get(active.subtopology_id.as_str()) {
                    assignment.extend(subtopology.inputs(source, active));
                }
            }
            let description = MemberDescription {
                instance_id: member.instance_id,
                client_id: member.client_id,
                client_host: member.client_host,
                assignment,
            };
            let own = Tasks {
                process_id: member.process_id,
                active: task_set(&own.active_tasks),
                standby: task_set(&own.standby_tasks),
                warmup: task_set(&own.warmup_tasks),
            };
            members.insert(member.member_id.clone(), description);
            tasks.insert(member.member_id, own);
        }
        let description = GroupDescription {
            state: group.group_state,
            protocol_type: "streams".to_owned(),
            assignor: group.assignor_name.unwrap_or_default(),
            members,
        };
        Group { description, kind: Kind::Streams(Self { tasks, subtopologies }) }
    }
}

impl Subtopology {
    fn new(source: &Source<'_>, described: streams_group_describe::Subtopology) -> Self {
        let visible = |topics: Vec<TopicName>| -> Vec<_> {
            let topics = topics.into_iter().filter(|topic| source.viewer.sees_topic(topic));
            topics.map(|topic| topic.to_string()).collect()
        };
        let names = |topics: Vec<TopicInfo>| topics.into_iter().map(|it| it.name).collect();
        Self {
            id: described.subtopology_id,
            sources: visible(described.source_topics),
            repartition_sources: visible(names(described.repartition_source_topics)),
            repartition_sinks: visible(described.repartition_sink_topics),
            changelogs: visible(names(described.state_changelog_topics)),
        }
    }

    /// The partitions that the tasks read. A topic may have fewer partitions than there are tasks.
    fn inputs(&self, source: &Source<'_>, tasks: &TaskIds) -> Vec<TopicPartition> {
        let names = self.sources.iter().chain(&self.repartition_sources);
        let mut inputs = Vec::new();
        for topic in names.filter_map(|name| source.image.topics().get(name)) {
            for &partition in tasks.partitions.iter().filter(|it| topic.partition(**it).is_some()) {
                inputs.push(TopicPartition { topic: topic.name.clone(), partition });
            }
        }
        inputs
    }
}

fn task_set(tasks: &[TaskIds]) -> PartitionSet {
    PartitionSet::new(tasks.iter().flat_map(|ids| {
        let topic = TopicName::from(ids.subtopology_id.as_str());
        ids.partitions.iter().map(move |it| TopicPartition { topic: topic.clone(), partition: *it })
    }))
}

/// A page of the subtopologies. A group of another type has none.
pub(super) fn topology_page(listing: &Listing, group: &Group) -> Value {
    let rows = group.streams().into_iter().flat_map(|it| &it.subtopologies).filter(|it| {
        let topics = [&it.sources, &it.repartition_sources, &it.repartition_sinks, &it.changelogs];
        topics.into_iter().flatten().chain([&it.id]).any(|text| listing.matches(text))
    });
    // The ids are usually numbers.
    json!(listing.page(rows.collect(), |a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id))))
}
