//! Decides which directories are replicas of which topics, and which are missing or stale.

use std::collections::{BTreeMap, BTreeSet};

use metadata::{replication::default_replication_factor, validate_topic_name};
use protocol::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use storage::formats::parse_partition_name;

use crate::{
    Problem, Request,
    error::Findings,
    source::{Replica, SourceDir},
    topic_list::ListedTopic,
};

pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The internal topics that are not even read.
const SKIPPED_TOPICS: [&str; 2] = ["__remote_log_metadata", "__share_group_state"];

/// The replicas in the source. A partition that only a checkpoint mentions has an empty list.
pub(crate) type Replicas = BTreeMap<TopicName, BTreeMap<PartitionIndex, Vec<Replica>>>;

#[derive(Debug)]
pub(crate) struct SourceTopic {
    pub(crate) name: TopicName,
    /// `None` before Kafka 2.8.
    pub(crate) id: Option<TopicId>,
    pub(crate) replication_factor: usize,
    /// The replicas of each partition. No list is empty.
    pub(crate) partitions: Vec<Vec<Replica>>,
}

/// The partition in a subdirectory of a log directory, or the reason to skip it.
pub(crate) fn classify(name: &str) -> Result<TopicPartition, &'static str> {
    match parse_partition_name(name) {
        Some(partition) if validate_topic_name(partition.topic.as_str()).is_ok() => Ok(partition),
        _ if name.starts_with("__cluster_metadata-") => Err("Kafka's metadata log"),
        _ if name.ends_with("-delete") => Err("a deleted log"),
        _ if name.ends_with("-future") => Err("an unfinished move between log directories"),
        _ if name.ends_with("-stray") => Err("a stray log"),
        _ => Err("not a partition"),
    }
}

/// Whether a topic's directories are read.
pub(crate) fn is_read(topic: &TopicName, request: &Request) -> bool {
    !SKIPPED_TOPICS.contains(&topic.as_str()) && !request.excluded_topics.contains(topic.as_str())
}

pub(crate) fn is_internal(topic: &TopicName) -> bool {
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&topic.as_str())
}

/// Checks that the directories are different ones of one cluster.
pub(crate) fn check_directories(dirs: &[SourceDir], findings: &mut Findings) {
    let first = dirs.iter().find(|dir| dir.cluster_id.is_some());
    let mut identities = BTreeMap::new();
    for dir in dirs {
        let paths = |other: &SourceDir| (other.path.clone(), dir.path.clone());
        let is_other =
            |first: &&SourceDir| dir.cluster_id.is_some() && dir.cluster_id != first.cluster_id;
        if let Some((first, second)) = first.filter(is_other).map(paths) {
            findings.problems.push(Problem::DifferentClusters(first, second));
        }
        if let Some((first, second)) =
            identities.insert((dir.broker, &dir.identity), dir).map(paths)
        {
            findings.problems.push(Problem::DuplicateDirectory(first, second));
        }
        if !dir.was_closed_cleanly {
            findings.notes.push(format!(
                "{} was not shut down cleanly, or was copied from a running broker",
                dir.path.display()
            ));
        }
    }
}

/// Compares a partition's end with the high watermarks of replicas that were not read, because
/// their directories are missing or ignored.
pub(crate) fn check_unread_replicas(
    partition: &TopicPartition,
    end: Offset,
    dirs: &[SourceDir],
    findings: &mut Findings,
) {
    for dir in dirs {
        let Some(reached) = dir.high_watermarks.get(partition).copied().filter(|at| *at > end)
        else {
            continue;
        };
        let (partition, broker) = (partition.clone(), dir.broker);
        if dir.subdirectories.contains(&partition.to_string()) {
            findings.notes.push(format!(
                "{partition} ends at offset {end}, but its ignored replica on broker {broker} had \
                 committed records up to {reached}"
            ));
        } else {
            findings.problems.push(Problem::MissingRecords { partition, end, broker, reached });
        }
    }
}

/// The topics that are read, after comparing their directories with the descriptions.
pub(crate) fn topics(
    mut replicas: Replicas,
    request: &Request,
    findings: &mut Findings,
) -> Vec<SourceTopic> {
    // After a crash, a checkpoint may still mention a deleted topic.
    replicas.retain(|_, partitions| partitions.values().any(|replicas| !replicas.is_empty()));
    let listed = request.topic_list.iter().flat_map(|list| list.0.keys());
    for name in request.topic_configs.0.keys().chain(listed) {
        replicas.entry(name.clone()).or_default();
    }
    replicas.retain(|name, _| is_read(name, request));
    if replicas.is_empty() {
        findings.problems.push(Problem::NoTopics);
    }
    let all_replicas = replicas.values().flat_map(|partitions| partitions.values().flatten());
    let given_brokers = all_replicas.map(|replica| replica.broker).collect::<BTreeSet<_>>().len();
    let default_factor = default_replication_factor(request.cluster.brokers().count());

    let mut names_by_id = BTreeMap::new();
    let mut topics = Vec::new();
    for (name, partitions) in replicas {
        match check_topic(&name, partitions, request) {
            Ok(mut topic) => {
                // Such a topic may have further replicas on brokers that were left out.
                if request.topic_list.is_none() && topic.replication_factor == given_brokers {
                    topic.replication_factor = given_brokers.max(default_factor);
                }
                if let Some(other) = topic.id.and_then(|id| names_by_id.insert(id, name.clone())) {
                    findings.problems.push(Problem::DuplicateTopicId(other, name));
                }
                topics.push(topic);
            }
            Err(problems) => findings.problems.extend(problems),
        }
    }
    topics
}

fn check_topic(
    name: &TopicName,
    mut partitions: BTreeMap<PartitionIndex, Vec<Replica>>,
    request: &Request,
) -> Result<SourceTopic, Vec<Problem>> {
    let partition = |partition| TopicPartition { topic: name.clone(), partition };
    let undescribed =
        |subject, flag| vec![Problem::Undescribed { topic: name.clone(), subject, flag }];
    let listed = request.topic_list.as_ref().and_then(|list| list.0.get(name));
    // An internal topic may have been created after the description.
    if !partitions.is_empty() && !is_internal(name) {
        if !request.topic_configs.0.contains_key(name) {
            return Err(undescribed(format!("topic {name}"), "--topic-configs"));
        }
        if request.topic_list.is_some() && listed.is_none() {
            return Err(undescribed(format!("topic {name}"), "--topics"));
        }
    }
    let id = topic_id(name, &partitions, listed)?;
    let is_present = |index: &PartitionIndex, broker| {
        partitions.get(index).is_some_and(|all| all.iter().any(|it| it.broker == broker))
    };
    let isr = listed.iter().flat_map(|listed| &listed.isr);
    let mut in_sync = isr.flat_map(|(index, isr)| isr.iter().map(move |broker| (index, *broker)));
    let missing_replica = in_sync.find(|(index, broker)| !is_present(index, *broker));
    let brokers =
        |all: &Vec<Replica>| all.iter().map(|it| it.broker).collect::<BTreeSet<_>>().len();
    let found_factor = partitions.values().map(brokers).max().unwrap_or(1);

    // The ignored directories of a deleted topic must not add partitions.
    partitions.retain(|_, all| listed.is_none() || all.iter().any(|it| !it.is_ignored));
    partitions.values_mut().for_each(|all| all.retain(|replica| !replica.is_ignored));
    let position = |index: &PartitionIndex| usize::try_from(index.0).unwrap_or(0);
    let found_count = partitions.keys().next_back().map_or(1, |last| position(last) + 1);
    let count = listed.map_or(found_count, |listed| listed.partition_count.max(1));
    if let Some(extra) = partitions.keys().find(|index| position(index) >= count) {
        return Err(undescribed(partition(*extra).to_string(), "--topics"));
    }
    partitions.retain(|_, all| !all.is_empty());
    if partitions.len() < count {
        let first = (0..).map(PartitionIndex).find(|index| !partitions.contains_key(index));
        let partition = partition(first.expect("the range is longer than the map"));
        return Err(vec![Problem::MissingPartition { partition, count: count - partitions.len() }]);
    }
    if let Some((index, broker)) = missing_replica {
        return Err(vec![Problem::MissingReplica { partition: partition(*index), broker }]);
    }
    Ok(SourceTopic {
        name: name.clone(),
        id,
        replication_factor: listed.map_or(found_factor, |listed| listed.replication_factor.max(1)),
        partitions: partitions.into_values().collect(),
    })
}

/// The id on which all replicas and the list must agree.
fn topic_id(
    name: &TopicName,
    partitions: &BTreeMap<PartitionIndex, Vec<Replica>>,
    listed: Option<&ListedTopic>,
) -> Result<Option<TopicId>, Vec<Problem>> {
    let with_id = || partitions.values().flatten().filter_map(|it| Some((it.topic_id?, it)));
    let mut by_id: BTreeMap<TopicId, Vec<&Replica>> = BTreeMap::new();
    with_id().for_each(|(id, replica)| by_id.entry(id).or_default().push(replica));
    let most_common = by_id.iter().max_by_key(|(_, replicas)| replicas.len());
    let (expected, known_from) = match (listed.and_then(|listed| listed.id), most_common) {
        (Some(id), _) => (id, "--topics".to_owned()),
        (None, Some((id, replicas))) => (*id, replicas[0].path.display().to_string()),
        (None, None) => return Ok(None),
    };
    let stale = with_id().filter(|(id, _)| *id != expected).map(|(found, replica)| {
        let (topic, path, known_from) = (name.clone(), replica.path.clone(), known_from.clone());
        Problem::StaleReplica { topic, path, found, expected, known_from }
    });
    let stale: Vec<_> = stale.collect();
    if stale.is_empty() { Ok(Some(expected)) } else { Err(stale) }
}

#[cfg(test)]
mod tests;
