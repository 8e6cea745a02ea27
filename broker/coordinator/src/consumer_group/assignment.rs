//! Sets of assigned partitions, and their record and wire forms.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{PartitionIndex, TopicId, api::consumer_group_heartbeat, group_record};

/// A partition, identified by topic id so that a recreated topic is distinct.
pub(crate) type Partition = (TopicId, PartitionIndex);

/// The partitions assigned to one member.
pub(crate) type Assignment = BTreeSet<Partition>;

/// Groups the partitions by topic.
pub(crate) fn by_topic(assignment: &Assignment) -> BTreeMap<TopicId, Vec<PartitionIndex>> {
    let mut topics: BTreeMap<TopicId, Vec<PartitionIndex>> = BTreeMap::new();
    for (topic_id, partition) in assignment {
        topics.entry(*topic_id).or_default().push(*partition);
    }
    topics
}

fn topic_partitions_of(
    id: TopicId,
    partitions: &[PartitionIndex],
) -> impl Iterator<Item = Partition> {
    partitions.iter().map(move |partition| (id, *partition))
}

pub(crate) fn to_record(assignment: &Assignment) -> Vec<group_record::TopicPartitions> {
    let to_record = |(topic_id, partitions)| group_record::TopicPartitions {
        topic_id,
        partitions,
        assignment_epochs: None,
    };
    by_topic(assignment).into_iter().map(to_record).collect()
}

pub(crate) fn from_record(topics: &[group_record::TopicPartitions]) -> Assignment {
    topics.iter().flat_map(|topic| topic_partitions_of(topic.topic_id, &topic.partitions)).collect()
}

pub(crate) fn to_response(assignment: &Assignment) -> consumer_group_heartbeat::Assignment {
    let to_response =
        |(topic_id, partitions)| consumer_group_heartbeat::TopicPartitions { topic_id, partitions };
    let topic_partitions = by_topic(assignment).into_iter().map(to_response).collect();
    consumer_group_heartbeat::Assignment { topic_partitions }
}

pub(crate) fn from_request(topics: &[consumer_group_heartbeat::TopicPartitions]) -> Assignment {
    topics.iter().flat_map(|topic| topic_partitions_of(topic.topic_id, &topic.partitions)).collect()
}
