//! A topology configured against the cluster's topics: the partition counts of its internal topics,
//! its tasks, or the status that says why it cannot run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    PartitionIndex, TopicName,
    api::streams_group_heartbeat::{
        CopartitionGroup, STATUS_INCORRECTLY_PARTITIONED_TOPICS, STATUS_MISSING_INTERNAL_TOPICS,
        STATUS_MISSING_SOURCE_TOPICS, Status, Subtopology, TopicInfo,
    },
};

use super::{
    StreamsGroup,
    tasks::{TASKS_MAX, TaskId},
    topology::{PartitionCounts, Topology, largest_input, topology_topics},
};
use crate::topics::{Topics, metadata_hash};

/// The limit on the topics that a status names.
const NAMED_TOPICS_MAX: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Configuration {
    /// The hash of the topology's topics, on which all other fields depend.
    pub(super) metadata_hash: i64,
    /// The reason why the group is not ready.
    pub(super) status: Option<Status>,
    /// The partition count that each topic has or needs. Empty if they cannot be derived.
    pub(super) counts: PartitionCounts,
    /// The internal topics to create.
    pub(super) missing_topics: Vec<TopicInfo>,
    /// The tasks of each subtopology. Empty unless the group is ready.
    pub(super) subtopologies: BTreeMap<Arc<str>, SubtopologyTasks>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SubtopologyTasks {
    pub(super) count: i32,
    /// Whether the subtopology has a changelog topic, and so may have standbys.
    pub(super) is_stateful: bool,
}

impl StreamsGroup {
    /// The configuration of `topology`, from the cache if it is the group's and its topics are the same.
    pub(super) fn configure(
        &self,
        topology: &Arc<Topology>,
        topics: &dyn Topics,
    ) -> Arc<Configuration> {
        let cached = self.configuration.as_ref().filter(|_| self.has_topology(topology));
        if let Some((_, known)) = cached.filter(|(version, _)| *version == topics.version()) {
            return Arc::clone(known);
        }
        let hash = metadata_hash(&topology_topics(&topology.subtopologies).collect(), topics);
        if let Some((_, known)) = cached.filter(|(_, known)| known.metadata_hash == hash) {
            return Arc::clone(known);
        }
        let configuration = Configuration::new(topology, topics)
            .unwrap_or_else(|status| Configuration { status: Some(status), ..Default::default() });
        Arc::new(Configuration { metadata_hash: hash, ..configuration })
    }

    pub(super) fn has_topology(&self, topology: &Arc<Topology>) -> bool {
        self.topology.as_ref().is_some_and(|stored| Arc::ptr_eq(stored, topology))
    }
}

impl Configuration {
    fn new(topology: &Topology, topics: &dyn Topics) -> Result<Self, Status> {
        let sources = source_counts(topology, topics)?;
        Self::derive(topology, topics, sources.clone()).or_else(|status| {
            // Kafka visits the subtopologies in the order of a hash map, so a repartition topic that it has
            // created may have the count of another input.
            let fixed = topology.repartition_topics().map(|topic| topic.partitions);
            let inputs: BTreeSet<i32> = sources.values().copied().chain(fixed).collect();
            let existing =
                topology.repartition_topics().filter_map(|topic| topics.by_name(&topic.name));
            let existing = existing
                .filter(|it| inputs.contains(&it.partitions))
                .map(|it| (it.name, it.partitions));
            Self::derive(topology, topics, existing.chain(sources).collect()).map_err(|_| status)
        })
    }

    fn derive(
        topology: &Topology,
        topics: &dyn Topics,
        mut counts: PartitionCounts,
    ) -> Result<Self, Status> {
        topology.derive_repartition_counts(&mut counts).map_err(|name| {
            incorrectly_partitioned(format!("The partition count of {name} cannot be derived."))
        })?;
        for subtopology in &topology.subtopologies {
            for group in &subtopology.copartition_groups {
                copartition(subtopology, group, &mut counts)?;
            }
        }
        let mut subtopologies = BTreeMap::new();
        let mut internal: BTreeMap<&TopicName, (&TopicInfo, i32)> = BTreeMap::new();
        for subtopology in &topology.subtopologies {
            let count = largest_input(subtopology, &counts).unwrap_or(0);
            for topic in &subtopology.repartition_source_topics {
                internal.insert(&topic.name, (topic, counts[&topic.name]));
            }
            for topic in &subtopology.state_changelog_topics {
                let (_, needed) = internal.entry(&topic.name).or_insert((topic, count));
                *needed = count.max(*needed);
            }
            let is_stateful = !subtopology.state_changelog_topics.is_empty();
            let id: Arc<str> = subtopology.subtopology_id.as_str().into();
            subtopologies.insert(id, SubtopologyTasks { count, is_stateful });
        }
        let tasks: u64 = subtopologies.values().map(|it| u64::from(it.count.unsigned_abs())).sum();
        if tasks > TASKS_MAX as u64 {
            return Err(incorrectly_partitioned(format!(
                "The topology would have {tasks} tasks, and the limit is {TASKS_MAX}."
            )));
        }
        let mut missing_topics = Vec::new();
        for (name, (topic, needed)) in internal {
            counts.insert(name.clone(), needed);
            match topics.by_name(name).map(|existing| existing.partitions) {
                None => missing_topics.push(TopicInfo { partitions: needed, ..topic.clone() }),
                Some(actual) if actual == needed => {}
                Some(actual) => {
                    return Err(incorrectly_partitioned(format!(
                        "Internal topic {name} has {actual} partitions, and the topology needs \
                         {needed}. Add partitions to it, or reset the application."
                    )));
                }
            }
        }
        if missing_topics.is_empty() {
            return Ok(Self { counts, subtopologies, ..Self::default() });
        }
        let names = list(missing_topics.iter().map(|topic| &topic.name));
        let status = Status {
            status_code: STATUS_MISSING_INTERNAL_TOPICS,
            status_detail: format!("Internal topics are missing: {names}."),
        };
        Ok(Self { status: Some(status), counts, missing_topics, ..Self::default() })
    }

    pub(super) fn is_ready(&self) -> bool {
        self.status.is_none()
    }

    pub(super) fn has_task(&self, (subtopology_id, partition): &TaskId) -> bool {
        let tasks = self.subtopologies.get(subtopology_id);
        tasks.is_some_and(|tasks| (0..tasks.count).contains(&partition.0))
    }

    /// Every task, and whether it is stateful.
    pub(super) fn tasks(&self) -> impl Iterator<Item = (TaskId, bool)> {
        self.subtopologies.iter().flat_map(|(id, tasks)| {
            let task = move |index| ((Arc::clone(id), PartitionIndex(index)), tasks.is_stateful);
            (0..tasks.count).map(task)
        })
    }
}

fn source_counts(topology: &Topology, topics: &dyn Topics) -> Result<PartitionCounts, Status> {
    let (mut counts, mut missing) = (PartitionCounts::new(), Vec::new());
    for name in topology.source_topics() {
        match topics.by_name(name) {
            Some(topic) => drop(counts.insert(topic.name, topic.partitions)),
            None => missing.push(name),
        }
    }
    if missing.is_empty() {
        return Ok(counts);
    }
    let status_detail = format!("Source topics {} are missing.", list(missing.into_iter()));
    Err(Status { status_code: STATUS_MISSING_SOURCE_TOPICS, status_detail })
}

/// Gives the topics of a copartition group one count: that of its source topics and its fixed
/// repartition topics, or else the largest.
fn copartition(
    subtopology: &Subtopology,
    group: &CopartitionGroup,
    counts: &mut PartitionCounts,
) -> Result<(), Status> {
    fn select<'a, T>(list: &'a [T], indexes: &'a [i16]) -> impl Iterator<Item = &'a T> {
        indexes.iter().filter_map(|index| list.get(usize::try_from(*index).ok()?))
    }
    let repartitions =
        || select(&subtopology.repartition_source_topics, &group.repartition_source_topics);
    let sources = select(&subtopology.source_topics, &group.source_topics);
    let fixed = repartitions().filter(|topic| topic.partitions > 0).map(|topic| &topic.name);
    let mut given = sources.chain(fixed).map(|name| (name, counts[name]));
    let count = match given.next() {
        None => repartitions().map(|topic| counts[&topic.name]).max().unwrap_or(0),
        Some((first, count)) => match given.find(|(_, other)| *other != count) {
            None => count,
            Some((second, other)) => {
                return Err(incorrectly_partitioned(format!(
                    "Topics {first} and {second} must be copartitioned, but have {count} and \
                     {other} partitions."
                )));
            }
        },
    };
    counts.extend(repartitions().map(|topic| (topic.name.clone(), count)));
    Ok(())
}

fn incorrectly_partitioned(status_detail: String) -> Status {
    Status { status_code: STATUS_INCORRECTLY_PARTITIONED_TOPICS, status_detail }
}

fn list<'a>(names: impl ExactSizeIterator<Item = &'a TopicName>) -> String {
    let others = names.len().saturating_sub(NAMED_TOPICS_MAX);
    let named: Vec<&str> = names.take(NAMED_TOPICS_MAX).map(TopicName::as_str).collect();
    match others {
        0 => named.join(", "),
        _ => format!("{} and {others} others", named.join(", ")),
    }
}
