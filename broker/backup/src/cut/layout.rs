//! The brokers, topics and leaders in one Metadata response, and the changes that spoil a cut.

use std::collections::{BTreeMap, BTreeSet};

use client::{Error, metadata_cache::Leader};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::metadata::{MetadataResponse, MetadataResponseTopic},
};

use super::source::check;

pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";
const SHARE_STATE_TOPIC: &str = "__share_group_state";

#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
    /// The live brokers.
    pub(super) brokers: Vec<BrokerId>,
    /// The topics to back up.
    pub(super) topics: BTreeMap<TopicName, TopicLayout>,
    /// `None` if the topic does not exist, or this principal may not describe it.
    pub(super) offsets_topic: Option<TopicLayout>,
    /// Likewise.
    pub(super) transactions_topic: Option<TopicLayout>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TopicLayout {
    pub(super) topic_id: TopicId,
    /// 0 leaves it to the cluster that restores the topic.
    pub(super) replication_factor: i16,
    /// By partition index.
    pub(super) leaders: Vec<Option<Leader>>,
}

impl TopicLayout {
    fn new(topic: &MetadataResponseTopic) -> Self {
        let mut leaders = vec![None; topic.partitions.len()];
        for partition in topic.partitions.iter().filter(|partition| partition.leader_id.0 >= 0) {
            let index = usize::try_from(partition.partition_index.0).ok();
            if let Some(leader) = index.and_then(|index| leaders.get_mut(index)) {
                *leader = Some(Leader { id: partition.leader_id, epoch: partition.leader_epoch });
            }
        }

        // A partition has more replicas while it is being reassigned.
        let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).min();
        let replication_factor = i16::try_from(replicas.unwrap_or(0)).unwrap_or(i16::MAX);
        Self { topic_id: topic.topic_id, replication_factor, leaders }
    }

    /// Each partition with its leader.
    pub(super) fn partitions(&self, name: &TopicName) -> Vec<(TopicPartition, Option<Leader>)> {
        let at = |index| TopicPartition { topic: name.clone(), partition: PartitionIndex(index) };
        self.leaders.iter().zip(0..).map(|(leader, index)| (at(index), *leader)).collect()
    }

    /// Whether another layout has the same topic, and the same leader for one partition.
    fn has_leader_of(&self, other: &Self, partition: PartitionIndex) -> bool {
        let Ok(index) = usize::try_from(partition.0) else { return false };
        self.topic_id == other.topic_id && self.leaders.get(index) == other.leaders.get(index)
    }
}

impl Layout {
    /// Fails if a topic has an error, since its partitions are then unknown.
    pub(super) fn new(response: MetadataResponse) -> Result<Self, Error> {
        let brokers = response.brokers.iter().map(|broker| broker.node_id).collect();
        let mut layout = Self { brokers, ..Self::default() };

        for topic in response.topics {
            let is_deleted = topic.error_code == ErrorCode::UnknownTopicOrPartition;
            let Some(name) = topic.name.as_ref().filter(|_| !is_deleted) else { continue };
            check(topic.error_code, format_args!("topic {name}"), None)?;

            // A single node's one replica was no choice.
            let mut found = TopicLayout::new(&topic);
            if layout.brokers.len() == 1 && found.replication_factor == 1 {
                found.replication_factor = 0;
            }

            match name.as_str() {
                OFFSETS_TOPIC => layout.offsets_topic = Some(found),
                TRANSACTIONS_TOPIC => layout.transactions_topic = Some(found),
                SHARE_STATE_TOPIC => {}
                _ => _ = layout.topics.insert(name.clone(), found),
            }
        }
        Ok(layout)
    }

    /// The partitions to back up, each with its leader.
    pub(super) fn partitions(&self) -> Vec<(TopicPartition, Option<Leader>)> {
        self.topics.iter().flat_map(|(name, topic)| topic.partitions(name)).collect()
    }

    /// The brokers that may coordinate groups.
    pub(super) fn group_coordinators(&self) -> Vec<BrokerId> {
        let Some(topic) = &self.offsets_topic else { return self.brokers.clone() };
        let ids: BTreeSet<_> = topic.leaders.iter().flatten().map(|leader| leader.id).collect();
        ids.into_iter().collect()
    }

    /// The coordinators' partitions that have no leader.
    pub(super) fn offline_coordinators(&self) -> Vec<TopicPartition> {
        let topics =
            [(OFFSETS_TOPIC, &self.offsets_topic), (TRANSACTIONS_TOPIC, &self.transactions_topic)];

        let mut offline = Vec::new();
        for (name, topic) in topics {
            let Some(topic) = topic else { continue };
            let partitions = topic.partitions(&name.into()).into_iter();
            offline.extend(partitions.filter(|(_, leader)| leader.is_none()).map(|(at, _)| at));
        }
        offline
    }

    pub(super) fn has_group_coordinators_of(&self, other: &Self) -> bool {
        self.offsets_topic == other.offsets_topic
    }

    /// Whether both layouts have a topic of this name, with the same id.
    pub(super) fn has_topic_of(&self, other: &Self, name: &TopicName) -> bool {
        let both = self.topics.get(name).zip(other.topics.get(name));
        both.is_some_and(|(ours, theirs)| ours.topic_id == theirs.topic_id)
    }

    /// Whether a partition has the same topic id, leader and leader epoch in both layouts.
    pub(super) fn has_leader_of(&self, other: &Self, at: &TopicPartition) -> bool {
        let both = self.topics.get(&at.topic).zip(other.topics.get(&at.topic));
        both.is_some_and(|(ours, theirs)| ours.has_leader_of(theirs, at.partition))
    }

    /// A topic whose existence, id, partitions or leaders differ in `later`. Responses that were
    /// routed by this layout may then be stale, or leave something out.
    pub(super) fn changed_topic<'a>(&'a self, later: &'a Self) -> Option<&'a str> {
        if !self.has_group_coordinators_of(later) {
            return Some(OFFSETS_TOPIC);
        }

        let mut names = self.topics.keys().chain(later.topics.keys());
        let changed = names.find(|name| self.topics.get(*name) != later.topics.get(*name));
        changed.map(TopicName::as_str)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use protocol::{LeaderEpoch, Uuid, api::metadata::MetadataResponsePartition};

    use super::*;

    /// A topic with the leader and the leader epoch of each partition.
    pub(in crate::cut) fn topic(
        name: &str,
        id: u8,
        leaders: &[(i32, i32)],
    ) -> MetadataResponseTopic {
        let partitions =
            leaders.iter().zip(0..).map(|(&(leader, epoch), index)| MetadataResponsePartition {
                partition_index: PartitionIndex(index),
                leader_id: BrokerId(leader),
                leader_epoch: LeaderEpoch(epoch),
                replica_nodes: vec![BrokerId(1), BrokerId(2)],
                ..Default::default()
            });
        MetadataResponseTopic {
            name: Some(name.into()),
            topic_id: Uuid([id; 16]),
            partitions: partitions.collect(),
            ..Default::default()
        }
    }

    pub(in crate::cut) fn layout(topics: Vec<MetadataResponseTopic>) -> Layout {
        Layout::new(MetadataResponse { topics, ..Default::default() }).unwrap()
    }

    #[test]
    fn partitions_are_ordered_and_a_reassignment_keeps_the_replication_factor() {
        let mut orders = topic("orders", 1, &[(1, 5), (-1, 7)]);
        orders.partitions.reverse();
        orders.partitions[0].replica_nodes.push(BrokerId(3));

        let found = TopicLayout::new(&orders);
        assert_eq!(found.leaders, [Some(Leader { id: BrokerId(1), epoch: LeaderEpoch(5) }), None]);
        assert_eq!(found.replication_factor, 2);
    }

    #[test]
    fn one_replica_is_recorded_only_beside_other_brokers() {
        let factor = |brokers| {
            let mut orders = topic("orders", 1, &[(1, 5)]);
            orders.partitions[0].replica_nodes.truncate(1);
            let mut response = MetadataResponse { topics: vec![orders], ..Default::default() };
            response.brokers.resize_with(brokers, Default::default);
            Layout::new(response).unwrap().topics.into_values().next().unwrap().replication_factor
        };

        assert_eq!([factor(1), factor(2)], [0, 1]);
    }

    #[test]
    fn coordinators_topics_are_not_backed_up() {
        let layout = layout(vec![
            topic("_schemas", 1, &[(1, 0)]),
            topic(OFFSETS_TOPIC, 2, &[(2, 0), (-1, 0), (2, 0)]),
            topic(TRANSACTIONS_TOPIC, 3, &[(-1, 0)]),
            topic(SHARE_STATE_TOPIC, 4, &[(1, 0)]),
        ]);

        assert_eq!(Vec::from_iter(layout.topics.keys().map(TopicName::as_str)), ["_schemas"]);
        assert_eq!(layout.group_coordinators(), [BrokerId(2)]);
        let offline = Vec::from_iter(layout.offline_coordinators().iter().map(ToString::to_string));
        assert_eq!(offline, ["__consumer_offsets-1", "__transaction_state-0"]);
    }

    #[test]
    fn topic_with_an_error_is_not_taken_for_an_empty_one() {
        let failed = |error_code| MetadataResponse {
            topics: vec![MetadataResponseTopic { error_code, ..topic("orders", 1, &[]) }],
            ..Default::default()
        };

        assert!(Layout::new(failed(ErrorCode::LeaderNotAvailable)).unwrap_err().is_retriable());
        assert!(Layout::new(failed(ErrorCode::UnknownTopicOrPartition)).unwrap().topics.is_empty());
    }

    #[test]
    fn every_change_of_a_topic_or_a_group_coordinator_is_found() {
        let orders = || topic("orders", 1, &[(1, 5)]);
        let offsets = |epoch| topic(OFFSETS_TOPIC, 2, &[(1, epoch)]);
        let before = layout(vec![orders(), offsets(0)]);
        assert_eq!(before.changed_topic(&before), None);

        for (later, changed) in [
            (vec![topic("orders", 1, &[(1, 6)]), offsets(0)], "orders"),
            (vec![topic("orders", 9, &[(1, 5)]), offsets(0)], "orders"),
            (vec![topic("orders", 1, &[(1, 5), (1, 0)]), offsets(0)], "orders"),
            (vec![offsets(0)], "orders"),
            (vec![orders(), offsets(0), topic("new", 3, &[(1, 0)])], "new"),
            (vec![orders(), offsets(1)], OFFSETS_TOPIC),
        ] {
            assert_eq!(before.changed_topic(&layout(later)), Some(changed));
        }
    }
}
