//! The offsets and sizes of partitions, from their leaders. A partition without a result is offline,
//! or its leader did not respond.

use std::collections::BTreeMap;

use protocol::{
    BrokerId, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition,
    api::{
        describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
        describe_replicas::{DescribeReplicasRequest, DescribedReplica, PARTITIONS_MAX},
        list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
    },
};

use super::source::Source;

pub(super) const READ_UNCOMMITTED: i8 = 0;
pub(super) const READ_COMMITTED: i8 = 1;

pub(super) type ByPartition = BTreeMap<TopicPartition, i64>;

/// The partitions to look up, by leader.
pub(super) struct Logs<'a> {
    source: &'a Source<'a>,
    by_leader: BTreeMap<BrokerId, BTreeMap<TopicName, Vec<PartitionIndex>>>,
}

impl<'a> Logs<'a> {
    /// `partitions` must have no duplicates, which ListOffsets refuses.
    pub(super) fn new(
        source: &'a Source<'a>,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Self {
        let mut by_leader: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
        for at in partitions {
            if let Some(leader) = source.leader(&at) {
                let topics = by_leader.entry(leader).or_default();
                topics.entry(at.topic).or_default().push(at.partition);
            }
        }
        Self { source, by_leader }
    }

    /// The offset at a time, or at one of ListOffsets' special timestamps. It is -1 if no record is
    /// that recent.
    pub(super) async fn offsets(&self, timestamp: Timestamp, isolation_level: i8) -> ByPartition {
        let mut requests = Vec::new();
        for (leader, topics) in &self.by_leader {
            let mut request = ListOffsetsRequest { isolation_level, ..Default::default() };
            for (name, indexes) in topics {
                let partitions = indexes.iter().map(|index| ListOffsetsPartition {
                    partition_index: *index,
                    timestamp,
                    ..Default::default()
                });
                let topic =
                    ListOffsetsTopic { name: name.clone(), partitions: partitions.collect() };
                request.topics.push(topic);
            }
            requests.push((*leader, request));
        }
        let mut offsets = ByPartition::new();
        for (leader, response) in self.source.call_each(requests).await {
            for topic in response.topics {
                for found in topic.partitions {
                    if self.source.is_ok(leader, "ListOffsets", found.error_code) {
                        let (topic, partition) = (topic.name.clone(), found.partition_index);
                        offsets.insert(TopicPartition { topic, partition }, found.offset.0);
                    }
                }
            }
        }
        offsets
    }

    /// The leaders' replicas, if all partitions are of this one topic.
    pub(super) async fn replicas(
        &self,
        topic_id: TopicId,
    ) -> BTreeMap<PartitionIndex, DescribedReplica> {
        let mut requests = Vec::new();
        for (leader, topics) in &self.by_leader {
            for chunk in topics.values().flat_map(|indexes| indexes.chunks(PARTITIONS_MAX)) {
                let partitions = chunk.to_vec();
                requests.push((
                    *leader,
                    DescribeReplicasRequest { topic_id, partitions, ..Default::default() },
                ));
            }
        }
        let responses = self.source.call_each(requests).await;
        let replicas = responses.into_iter().flat_map(|(_, response)| response.replicas);
        replicas.map(|replica| (replica.partition_index, replica)).collect()
    }

    /// The size of each leader's local log, in bytes. Like DescribeLogDirs, it needs Describe on the
    /// cluster.
    pub(super) async fn sizes(&self) -> ByPartition {
        if !self.source.viewer.sees_cluster() {
            return ByPartition::new();
        }
        let mut requests = Vec::new();
        for (leader, topics) in &self.by_leader {
            let topics = topics.clone().into_iter();
            let topics =
                topics.map(|(topic, partitions)| DescribableLogDirTopic { topic, partitions });
            requests.push((*leader, DescribeLogDirsRequest { topics: Some(topics.collect()) }));
        }
        let mut sizes = ByPartition::new();
        for (_, response) in self.source.call_each(requests).await {
            for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
                for found in topic.partitions {
                    let (topic, partition) = (topic.name.clone(), found.partition_index);
                    sizes.insert(TopicPartition { topic, partition }, found.partition_size);
                }
            }
        }
        sizes
    }
}
