//! The client's cache of brokers, topics and partition leaders.
//!
//! The cache does no I/O. It never regresses: a lagging broker may report a former leader, which is
//! ignored because its leader epoch is lower.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition,
    api::metadata::{MetadataResponse, MetadataResponsePartition, MetadataResponseTopic},
};
use tokio::time::Instant;

use crate::endpoint::Endpoint;

/// A broker of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// The broker's `node.id`.
    pub id: BrokerId,
    /// The broker's advertised address.
    pub endpoint: Endpoint,
    /// The broker's `broker.rack`.
    pub rack: Option<String>,
}

/// A topic of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic name.
    pub name: TopicName,
    /// The topic id, or `None` if the broker does not support topic ids.
    pub id: Option<TopicId>,
    /// Whether the topic is internal, like `__consumer_offsets`.
    pub is_internal: bool,
    /// The partitions, by index.
    pub partitions: BTreeMap<PartitionIndex, Partition>,
}

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// The leader epoch, or -1 if the broker does not report it.
    pub leader_epoch: LeaderEpoch,
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The replicas that are offline.
    pub offline_replicas: Vec<BrokerId>,
}

/// A partition's leader and leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The leader's broker id.
    pub id: BrokerId,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
}

/// The latest known cluster metadata.
#[derive(Debug, Default)]
pub(crate) struct MetadataCache {
    cluster_id: Option<String>,
    brokers: BTreeMap<BrokerId, Broker>,
    topics: BTreeMap<TopicName, Entry>,
}

#[derive(Debug)]
struct Entry {
    topic: Arc<Topic>,
    updated_at: Instant,
    /// Set when an error showed that the entry is out of date.
    is_stale: bool,
}

impl MetadataCache {
    /// The cluster's id, once it is known.
    pub(crate) fn cluster_id(&self) -> Option<&str> {
        self.cluster_id.as_deref()
    }

    /// The brokers, by id.
    pub(crate) fn brokers(&self) -> &BTreeMap<BrokerId, Broker> {
        &self.brokers
    }

    /// A topic, unless it is stale or older than `age_max`.
    pub(crate) fn topic(
        &self,
        name: &TopicName,
        now: Instant,
        age_max: Duration,
    ) -> Option<&Arc<Topic>> {
        self.topic_and_age(name, now).filter(|(_, age)| *age <= age_max).map(|(topic, _)| topic)
    }

    /// A topic and the time since its last update, unless it is stale.
    pub(crate) fn topic_and_age(
        &self,
        name: &TopicName,
        now: Instant,
    ) -> Option<(&Arc<Topic>, Duration)> {
        let entry = self.topics.get(name).filter(|entry| !entry.is_stale)?;
        Some((&entry.topic, now.saturating_duration_since(entry.updated_at)))
    }

    /// The topics that were last updated more than `age_max` ago.
    pub(crate) fn topics_older_than(&self, now: Instant, age_max: Duration) -> Vec<TopicName> {
        let is_old = |entry: &Entry| now.saturating_duration_since(entry.updated_at) > age_max;
        self.topics
            .iter()
            .filter(|(_, entry)| is_old(entry))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// A topic, even if it is old or stale.
    pub(crate) fn latest(&self, name: &TopicName) -> Option<&Arc<Topic>> {
        self.topics.get(name).map(|entry| &entry.topic)
    }

    /// When a topic was last updated.
    pub(crate) fn updated_at(&self, name: &TopicName) -> Option<Instant> {
        self.topics.get(name).map(|entry| entry.updated_at)
    }

    /// Looks up a topic's name by id, even if its entry is old or stale.
    pub(crate) fn name_of(&self, id: TopicId) -> Option<&TopicName> {
        self.topics.values().find(|entry| entry.topic.id == Some(id)).map(|entry| &entry.topic.name)
    }

    /// Marks a topic as stale.
    pub(crate) fn invalidate(&mut self, name: &TopicName) {
        if let Some(entry) = self.topics.get_mut(name) {
            entry.is_stale = true;
        }
    }

    /// Clears a partition's leader if it is still broker `id`. The rest of the topic stays valid.
    pub(crate) fn forget_leader(&mut self, of: &TopicPartition, id: BrokerId) {
        if let Some(entry) = self.topics.get_mut(&of.topic)
            && entry.topic.leader(of.partition).is_some_and(|leader| leader.id == id)
        {
            let topic = Arc::make_mut(&mut entry.topic);
            topic
                .partitions
                .get_mut(&of.partition)
                .expect("the partition exists because it has a leader")
                .leader = None;
        }
    }

    /// Clears the leader of every partition led by an unreachable broker, as leadership may have
    /// moved.
    pub(crate) fn invalidate_broker(&mut self, id: BrokerId) {
        for entry in self.topics.values_mut() {
            if entry.topic.partitions.values().any(|partition| partition.leader == Some(id)) {
                let partitions = Arc::make_mut(&mut entry.topic).partitions.values_mut();
                partitions.filter(|p| p.leader == Some(id)).for_each(|p| p.leader = None);
            }
        }
    }

    /// Applies a Metadata response and removes the topics that it reports as unknown. Returns the
    /// error code of each topic that failed.
    pub(crate) fn update(
        &mut self,
        response: &MetadataResponse,
        now: Instant,
    ) -> BTreeMap<TopicName, ErrorCode> {
        self.cluster_id.clone_from(&response.cluster_id);
        // Keep the old list if the response has no brokers, as from a broker that just started.
        if !response.brokers.is_empty() {
            let brokers = response.brokers.iter().filter_map(|broker| {
                let port = u16::try_from(broker.port).ok()?;
                let endpoint = Endpoint { host: broker.host.clone(), port };
                let rack = broker.rack.clone();
                Some((broker.node_id, Broker { id: broker.node_id, endpoint, rack }))
            });
            self.brokers = brokers.collect();
        }
        let mut errors = BTreeMap::new();
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            if topic.error_code.is_none() {
                self.update_topic(name, topic, now);
                continue;
            }
            errors.insert(name.clone(), topic.error_code);
            if topic.error_code == ErrorCode::UnknownTopicOrPartition {
                self.topics.remove(name);
            }
        }
        errors
    }

    fn update_topic(&mut self, name: &TopicName, response: &MetadataResponseTopic, now: Instant) {
        let id = Some(response.topic_id).filter(|id| *id != TopicId::default());
        let cached = self.topics.get(name).filter(|entry| entry.topic.id == id);
        let partitions = response.partitions.iter().map(|partition| {
            let cached = cached.and_then(|e| e.topic.partitions.get(&partition.partition_index));
            // A re-created topic restarts its epochs. Without topic ids, re-creation is
            // undetectable, so accept a lower epoch once the cached leader has been cleared.
            let is_kept = |cached: &Partition| id.is_some() || cached.leader.is_some();
            match cached.filter(|cached| is_kept(cached)) {
                Some(cached) if partition.leader_epoch < cached.leader_epoch => cached.clone(),
                _ => Partition::from(partition),
            }
        });
        let indices = response.partitions.iter().map(|partition| partition.partition_index);
        // Partitions are never removed from a topic, so a response with fewer is stale.
        let before = cached.filter(|_| id.is_some()).map(|entry| entry.topic.partitions.clone());
        let mut all = before.unwrap_or_default();
        all.extend(indices.zip(partitions));
        let topic =
            Topic { name: name.clone(), id, is_internal: response.is_internal, partitions: all };
        let entry = Entry { topic: Arc::new(topic), updated_at: now, is_stale: false };
        self.topics.insert(name.clone(), entry);
    }

    /// Applies a leader hint from a response (KIP-951). Returns whether the cache changed.
    pub(crate) fn update_leader(&mut self, of: &TopicPartition, leader: Leader) -> bool {
        if !self.brokers.contains_key(&leader.id) {
            return false;
        }
        let entry = self.topics.get_mut(&of.topic);
        let partition = entry
            .and_then(|entry| Arc::make_mut(&mut entry.topic).partitions.get_mut(&of.partition));
        match partition {
            Some(partition) if partition.leader_epoch < leader.epoch => {
                partition.leader = Some(leader.id);
                partition.leader_epoch = leader.epoch;
                true
            }
            _ => false,
        }
    }
}

impl Topic {
    /// The leader of a partition, if there is one.
    #[must_use]
    pub fn leader(&self, partition: PartitionIndex) -> Option<Leader> {
        let partition = self.partitions.get(&partition)?;
        Some(Leader { id: partition.leader?, epoch: partition.leader_epoch })
    }

    /// The leader epochs in partition order, for detecting leader changes.
    pub(crate) fn leader_epochs(&self) -> Vec<LeaderEpoch> {
        self.partitions.values().map(|partition| partition.leader_epoch).collect()
    }
}

impl From<&MetadataResponsePartition> for Partition {
    fn from(response: &MetadataResponsePartition) -> Self {
        Self {
            leader: Some(response.leader_id).filter(|id| id.0 >= 0),
            leader_epoch: response.leader_epoch,
            replicas: response.replica_nodes.clone(),
            isr: response.isr_nodes.clone(),
            offline_replicas: response.offline_replicas.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
