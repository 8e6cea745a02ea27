//! The difference between two images, including deletions. Brokers act on it in the same way
//! whether the newer image came from log records or from a snapshot.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{BrokerId, PartitionIndex, TopicId};

use crate::{
    BrokerRegistration, ClusterImage, ConfigResource, Features, Partition, Topic, config::Overrides,
};

/// A change to one item of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<T> {
    /// The item was added or modified.
    Set(T),
    /// The item was removed.
    Removed,
}

/// How a newer image differs from an older one.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Delta {
    /// The finalised features, if any changed.
    pub features: Option<Features>,
    /// The brokers that changed.
    pub brokers: BTreeMap<BrokerId, Change<Arc<BrokerRegistration>>>,
    /// The deleted topics, in their old state. A topic that was recreated under the same name
    /// appears here with its old id, and in `topics` with its new id. One that was deleted and then
    /// undeleted under another name appears in both with the same id. If it was undeleted under the
    /// same name, only its partitions have changed.
    pub removed_topics: BTreeMap<TopicId, Arc<Topic>>,
    /// The topics that are new or have partitions that changed.
    pub topics: BTreeMap<TopicId, TopicDelta>,
    /// The topics that were deleted, purged, forgotten or undeleted: those whose entry in
    /// [`ClusterImage::deleted_topics`] differs.
    pub deleted_topics: BTreeSet<TopicId>,
    /// The resources whose configuration changed, each with its complete new set of overrides.
    pub configs: BTreeMap<ConfigResource, Overrides>,
    /// The topics whose active remote log was added, replaced or removed.
    pub remote_logs: BTreeSet<TopicId>,
    /// The topics whose mirror record was added, replaced or removed.
    pub mirror_topics: BTreeSet<TopicId>,
}

/// Omits the values of the overrides, because a broker's can be passwords.
impl std::fmt::Debug for Delta {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let keys: BTreeMap<_, _> =
            self.configs.iter().map(|(resource, values)| (resource, values.keys())).collect();
        f.debug_struct("Delta")
            .field("features", &self.features)
            .field("brokers", &self.brokers)
            .field("removed_topics", &self.removed_topics)
            .field("topics", &self.topics)
            .field("deleted_topics", &self.deleted_topics)
            .field("configs", &keys)
            .field("remote_logs", &self.remote_logs)
            .field("mirror_topics", &self.mirror_topics)
            .finish()
    }
}

/// How a topic changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDelta {
    /// The topic's new state.
    pub topic: Arc<Topic>,
    /// The partitions that are new or changed.
    pub partitions: BTreeMap<PartitionIndex, PartitionDelta>,
}

/// How a partition changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDelta {
    /// The old state, or `None` for a new partition.
    pub older: Option<Arc<Partition>>,
    /// The new state.
    pub newer: Arc<Partition>,
}

impl Delta {
    /// The partitions that no longer have a replica on `broker`, with their new state. Deleted topics
    /// are not included.
    pub fn removed_replicas(
        &self,
        broker: BrokerId,
    ) -> impl Iterator<Item = ((TopicId, PartitionIndex), &Partition)> {
        self.topics.iter().flat_map(move |(id, topic)| {
            let removed = topic.partitions.iter().filter(move |(_, change)| {
                change.older.as_ref().is_some_and(|older| older.replicas.contains(&broker))
                    && !change.newer.replicas.contains(&broker)
            });
            removed.map(move |(index, change)| ((*id, *index), &*change.newer))
        })
    }

    /// Whether nothing changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl ClusterImage {
    /// Computes the changes from this image to `newer`. It does not visit the topics and
    /// configurations that the two share.
    #[must_use]
    pub fn delta(&self, newer: &Self) -> Delta {
        let features = (self.features() != newer.features()).then(|| newer.features().clone());
        let mut delta = Delta { features, ..Delta::default() };
        self.compare_brokers(newer, &mut delta);
        self.compare_topics(newer, &mut delta);
        if !Arc::ptr_eq(self.deleted_topics(), newer.deleted_topics()) {
            delta.deleted_topics = self.deleted_topics().changed_ids(newer.deleted_topics());
        }
        self.compare_configs(newer, &mut delta);
        self.compare_remote_logs(newer, &mut delta);
        self.compare_mirror_topics(newer, &mut delta);
        delta
    }

    fn compare_brokers(&self, newer: &Self, delta: &mut Delta) {
        let (before, after) = (self.brokers().shared(), newer.brokers().shared());
        for id in before.keys().filter(|id| !after.contains_key(id)) {
            delta.brokers.insert(*id, Change::Removed);
        }
        for (id, broker) in after {
            if before.get(id) != Some(broker) {
                delta.brokers.insert(*id, Change::Set(Arc::clone(broker)));
            }
        }
    }

    fn compare_topics(&self, newer: &Self, delta: &mut Delta) {
        let (before, after) = (self.topics().shared(), newer.topics().shared());
        for (_, topic) in before.unshared_with(after) {
            if after.get(&topic.name).is_none_or(|newer| newer.id != topic.id) {
                delta.removed_topics.insert(topic.id, Arc::clone(topic));
            }
        }
        for (name, topic) in after.unshared_with(before) {
            let older = before.get(name).filter(|older| older.id == topic.id);
            // Unchanged topics share their allocation.
            if older.is_some_and(|older| Arc::ptr_eq(older, topic)) {
                continue;
            }
            let partitions = changed_partitions(older, topic);
            if older.is_none() || !partitions.is_empty() {
                let change = TopicDelta { topic: Arc::clone(topic), partitions };
                delta.topics.insert(topic.id, change);
            }
        }
    }

    fn compare_remote_logs(&self, newer: &Self, delta: &mut Delta) {
        let (before, after) = (self.remote_logs(), newer.remote_logs());
        if !Arc::ptr_eq(before, after) {
            let topics = before.all_active().chain(after.all_active()).map(|log| log.topic_id);
            delta.remote_logs =
                topics.filter(|id| before.active(*id) != after.active(*id)).collect();
        }
    }

    fn compare_mirror_topics(&self, newer: &Self, delta: &mut Delta) {
        let (before, after) = (self.mirrors(), newer.mirrors());
        if !Arc::ptr_eq(before, after) {
            let topics = before.topics().chain(after.topics()).map(|topic| topic.topic_id);
            delta.mirror_topics =
                topics.filter(|id| before.topic(*id) != after.topic(*id)).collect();
        }
    }

    fn compare_configs(&self, newer: &Self, delta: &mut Delta) {
        let (before, after) = (self.configs().shared(), newer.configs().shared());
        for (resource, _) in before.unshared_with(after).chain(after.unshared_with(before)) {
            if before.get(resource) != after.get(resource) {
                let values = newer.configs().of(resource).clone();
                delta.configs.insert(resource.clone(), values);
            }
        }
        // An open recovery suspends retention, so it changes the configuration of every log.
        // So does a change of the cluster's static values.
        if self.recovery().is_open != newer.recovery().is_open
            || self.configs().static_cluster() != newer.configs().static_cluster()
        {
            let all = ConfigResource::every_broker();
            delta.configs.insert(all.clone(), newer.configs().of(&all).clone());
        }
    }
}

fn changed_partitions(
    older: Option<&Arc<Topic>>,
    newer: &Topic,
) -> BTreeMap<PartitionIndex, PartitionDelta> {
    let older = older.map(|older| older.shared()).unwrap_or_default();
    let pair = |(position, newer): (usize, &Arc<Partition>)| {
        let older = older.get(position);
        let is_same = older.is_some_and(|older| Arc::ptr_eq(older, newer) || older == newer);
        (!is_same).then(|| {
            let index = i32::try_from(position).expect("partition indexes fit in an i32");
            let change = PartitionDelta { older: older.cloned(), newer: Arc::clone(newer) };
            (PartitionIndex(index), change)
        })
    };
    newer.shared().iter().enumerate().filter_map(pair).collect()
}

#[cfg(test)]
mod tests;
