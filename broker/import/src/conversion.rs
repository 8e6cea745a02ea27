//! Turns the checked logs and groups of the source into the topics of the new cluster, with leader
//! epochs and producer ids above those of the source.

use std::collections::BTreeMap;

use metadata::config::Overrides;
use protocol::{LeaderEpoch, Offset, ProducerId, TopicId, TopicName, TopicPartition, Uuid};

use crate::{
    Layout, Partition, Problem, Request, Topic,
    error::Findings,
    group_offsets::{Groups, to_segments},
    inventory::{OFFSETS_TOPIC, is_internal},
    layout::{Content, derive_id},
    replica_choice::ChosenLog,
};

/// Kafka's controller knew higher leader epochs and producer ids than the logs do: those of leaders
/// and producers that wrote nothing. A client that was not restarted may still hold one.
const LEADER_EPOCH_MARGIN: i32 = 1000;
const PRODUCER_ID_MARGIN: i64 = 1_000_000;

/// Values above these leave the new cluster too few of its own.
const LEADER_EPOCH_MAX: LeaderEpoch = LeaderEpoch(i32::MAX / 2);
const PRODUCER_ID_MAX: ProducerId = ProducerId(i64::MAX / 2);

/// A topic of the source, with the replica of each partition that is imported.
#[derive(Debug)]
pub(crate) struct ScannedTopic {
    pub(crate) name: TopicName,
    pub(crate) id: Option<TopicId>,
    pub(crate) replication_factor: usize,
    pub(crate) partition_count: usize,
    /// The configs of the new topic.
    pub(crate) configs: Overrides,
    pub(crate) logs: Vec<(TopicPartition, ChosenLog)>,
}

/// Builds the new cluster, and removes from `groups` the offsets that are not imported.
pub(crate) fn convert(
    source_id: &str,
    scanned: Vec<ScannedTopic>,
    groups: &mut Groups,
    request: &Request,
    findings: &mut Findings,
) -> Result<Layout, Problem> {
    let cluster = &request.cluster;
    let brokers = cluster.brokers().count();
    let mut producer_id_max = ProducerId(0);
    for (partition, log) in scanned.iter().flat_map(|topic| &topic.logs) {
        producer_id_max = producer_id_max.max(log.summary.producer_id_max);
        let exhausted = |what| Err(Problem::Exhausted { partition: partition.clone(), what });
        if producer_id_max > PRODUCER_ID_MAX {
            return exhausted("producer id");
        }
        if log.leader_epoch_max > LEADER_EPOCH_MAX {
            return exhausted("leader epoch");
        }
        findings.notes.extend(log_notes(partition, log));
    }
    let mut topics = BTreeMap::new();
    let mut reduced = 0;
    for ScannedTopic { name, id, replication_factor, configs, logs, .. } in scanned {
        if !is_internal(&name) {
            let wanted = cluster.replication_factor.unwrap_or(replication_factor);
            reduced += usize::from(wanted > brokers);
            let topic = Topic {
                id: id.unwrap_or_else(|| derive_id(format_args!("{source_id} {name}"))),
                name: name.clone(),
                configs,
                replication_factor: wanted.min(brokers),
                partitions: logs.into_iter().map(|(_, log)| copied(log)).collect(),
            };
            topics.insert(name, topic);
        }
    }
    if reduced > 0 {
        let note = "topics whose replication factor is lowered to the number of brokers";
        findings.notes.push(format!("{note}: {reduced}"));
    }
    let facts = attach_offsets(groups, &mut topics, findings);
    let mut topics: Vec<_> = topics.into_values().collect();
    for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.leader_epoch.0 += LEADER_EPOCH_MARGIN;
    }
    if !groups.is_empty() {
        let segments = to_segments(groups, cluster.offsets_partitions, request.now);
        let partitions = segments.into_iter().map(|segment| Partition {
            start_offset: Offset(0),
            end_offset: Offset(segment.records),
            bytes: segment.bytes.len() as u64,
            leader_epoch: LeaderEpoch(0),
            replicas: Vec::new(),
            content: Content::Generated(segment.bytes),
        });
        topics.push(Topic {
            name: OFFSETS_TOPIC.into(),
            // The log is a new one, so it must not be mistaken for Kafka's.
            id: derive_id(format_args!("{source_id} {OFFSETS_TOPIC} {facts}")),
            configs: cluster.offsets_configs.clone(),
            replication_factor: cluster.offsets_replication_factor.min(brokers),
            partitions: partitions.collect(),
        });
    }
    let next_producer_id = ProducerId(producer_id_max.0 + PRODUCER_ID_MARGIN);
    Ok(Layout::new(
        cluster,
        topics,
        next_producer_id,
        derive_id(format_args!("{source_id} {facts}")),
    ))
}

fn copied(log: ChosenLog) -> Partition {
    Partition {
        start_offset: log.start_offset,
        end_offset: log.end_offset,
        bytes: log.summary.segments.iter().map(|segment| segment.size).sum(),
        leader_epoch: log.leader_epoch_max.max(LeaderEpoch(0)),
        replicas: Vec::new(),
        content: Content::Copied(Box::new(log)),
    }
}

fn log_notes(partition: &TopicPartition, log: &ChosenLog) -> impl Iterator<Item = String> {
    let ChosenLog { start_offset, start_offset_max, end_offset, .. } = log;
    let torn = (log.summary.torn_bytes > 0).then(|| {
        let (bytes, path) = (log.summary.torn_bytes, log.replica.path.display());
        format!("{partition} ends at offset {end_offset}: {bytes} bytes of a torn write in {path} are left out")
    });
    let trimmed = (start_offset < start_offset_max && !is_internal(&partition.topic)).then(|| {
        format!("{partition} starts at offset {start_offset}, although one replica starts at {start_offset_max}")
    });
    torn.into_iter().chain(trimmed)
}

/// Keeps the offsets of imported partitions, and raises each partition's leader epoch to those of
/// its offsets: a consumer ignores metadata with an epoch below its committed one (KIP-320).
/// Returns a hash of the offsets.
fn attach_offsets(
    groups: &mut Groups,
    topics: &mut BTreeMap<TopicName, Topic>,
    findings: &mut Findings,
) -> Uuid {
    let (mut hash, mut dropped, mut beyond_end) = (Uuid::ZERO, 0, 0);
    for (id, group) in groups.iter_mut() {
        group.offsets.retain(|name, value| {
            let is_same = |topic: &&mut Topic| [TopicId::ZERO, topic.id].contains(&value.topic_id);
            let topic = topics.get_mut(&name.topic).filter(is_same);
            let index = usize::try_from(name.partition.0).ok();
            let Some(partition) = topic.zip(index).and_then(|(it, at)| it.partitions.get_mut(at))
            else {
                dropped += 1;
                return false;
            };
            // A client may commit any number.
            if value.leader_epoch > LEADER_EPOCH_MAX {
                value.leader_epoch = LeaderEpoch::default();
            }
            partition.leader_epoch = partition.leader_epoch.max(value.leader_epoch);
            beyond_end += usize::from(value.offset > partition.end_offset);
            hash = derive_id(format_args!("{hash} {:?} {name} {}", id.as_str(), value.offset));
            true
        });
    }
    groups.retain(|_, group| !group.offsets.is_empty());
    if dropped > 0 {
        let note = "committed offsets of deleted or excluded topics, which are not imported";
        findings.notes.push(format!("{note}: {dropped}"));
    }
    if beyond_end > 0 {
        let note = "committed offsets beyond the end of their partitions";
        findings.notes.push(format!("{note}: {beyond_end}"));
    }
    hash
}

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, group_record::OffsetCommitValue};

    use super::*;
    use crate::fixture::{partition, request};

    fn topic(name: &str, leader_epoch: i32, producer_id: i64) -> ScannedTopic {
        let mut log =
            ChosenLog { leader_epoch_max: LeaderEpoch(leader_epoch), ..Default::default() };
        log.summary.producer_id_max = ProducerId(producer_id);
        ScannedTopic {
            name: name.into(),
            id: Some(Uuid([7; 16])),
            replication_factor: 3,
            partition_count: 1,
            configs: Overrides::new(),
            logs: vec![(partition(), log)],
        }
    }

    /// One group for each commit `(partition, leader epoch, topic id)` in topic `t`.
    fn groups(commits: &[(i32, i32, u8)]) -> Groups {
        let mut groups = Groups::new();
        for (number, (index, epoch, id)) in commits.iter().copied().enumerate() {
            let name = TopicPartition { partition: PartitionIndex(index), ..partition() };
            let (leader_epoch, topic_id) = (LeaderEpoch(epoch), Uuid([id; 16]));
            let value = OffsetCommitValue { leader_epoch, topic_id, ..Default::default() };
            groups
                .entry(number.to_string().as_str().into())
                .or_default()
                .offsets
                .insert(name, value);
        }
        groups
    }

    fn run(topics: Vec<ScannedTopic>, groups: &mut Groups) -> Result<Layout, Problem> {
        convert("source", topics, groups, &request(), &mut Findings::default())
    }

    #[test]
    fn epochs_and_producer_ids_start_above_all_known_ones() {
        let topics = vec![topic("t", 4, 17), topic("__transaction_state", 0, 5_000_000)];
        let layout = run(topics, &mut groups(&[(0, 9000, 7), (0, i32::MAX, 0)])).unwrap();
        let names: Vec<_> = layout.topics.iter().map(|topic| topic.name.as_str()).collect();
        assert_eq!(names, ["t", OFFSETS_TOPIC]);
        assert_eq!(layout.topics[0].partitions[0].leader_epoch, LeaderEpoch(10_000));
        assert_eq!(layout.next_producer_id, ProducerId(6_000_000));
        assert!(layout.topics.iter().all(|topic| topic.replication_factor == 1));
    }

    #[test]
    fn offsets_of_deleted_topics_are_dropped() {
        let mut groups = groups(&[(0, 0, 8), (1, 0, 7), (-1, 0, 7)]);
        assert_eq!(run(vec![topic("t", 0, 0)], &mut groups).unwrap().topics.len(), 1);
        assert!(groups.is_empty());
    }

    #[test]
    fn exhausted_ids_are_refused() {
        for topic in [topic("t", i32::MAX, 0), topic("t", 0, i64::MAX)] {
            assert!(matches!(run(vec![topic], &mut Groups::new()), Err(Problem::Exhausted { .. })));
        }
    }
}
