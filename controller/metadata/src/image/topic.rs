//! The topics in the image.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{BrokerId, PartitionIndex, TopicId, TopicName};

use super::{Partition, PartitionCounts};
use crate::{
    record::{PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord},
    shared_map::SharedMap,
    topic_name::collision_key,
};

/// The topics, by name and by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topics {
    by_name: SharedMap<TopicName, Arc<Topic>>,
    names: SharedMap<TopicId, TopicName>,
    /// The names that can collide, each after its collision key. Restored topics may share a key.
    by_collision_key: SharedMap<(String, TopicName), ()>,
    counts: PartitionCounts,
}

/// One topic with its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub id: TopicId,
    /// Indexed by partition number. Partitions are only ever appended.
    partitions: Vec<Arc<Partition>>,
}

impl Topic {
    pub(super) fn new(
        name: TopicName,
        id: TopicId,
        partitions: impl Iterator<Item = Partition>,
    ) -> Self {
        let partitions = partitions.inspect(Partition::check).map(Arc::new).collect();
        Self { name, id, partitions }
    }

    /// Looks up a partition by index.
    #[must_use]
    pub fn partition(&self, index: PartitionIndex) -> Option<&Partition> {
        self.partitions.get(usize::try_from(index.0).ok()?).map(|partition| &**partition)
    }

    /// The partitions with their indexes, in ascending order.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = (PartitionIndex, &Partition)> {
        self.partitions.iter().enumerate().map(|(position, partition)| {
            let index = i32::try_from(position).expect("partition indexes fit in an i32");
            (PartitionIndex(index), &**partition)
        })
    }

    /// The number of partitions.
    #[must_use]
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// The brokers that have a replica, ascending.
    pub(crate) fn brokers(&self) -> Vec<BrokerId> {
        let replicas = self.partitions.iter().flat_map(|partition| &partition.replicas);
        Vec::from_iter(BTreeSet::from_iter(replicas.copied()))
    }

    pub(crate) fn to_record(&self) -> TopicRecord {
        TopicRecord { name: self.name.clone(), topic_id: self.id }
    }

    pub(crate) fn partition_records(&self) -> impl Iterator<Item = PartitionRecord> {
        self.partitions().map(|(index, partition)| partition.to_record(self.id, index))
    }

    pub(crate) fn shared(&self) -> &[Arc<Partition>] {
        &self.partitions
    }
}

impl Topics {
    /// Looks up a topic by name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Topic> {
        self.by_name.get(name).map(|topic| &**topic)
    }

    /// Looks up a topic by id.
    #[must_use]
    pub fn by_id(&self, id: TopicId) -> Option<&Topic> {
        self.get(self.names.get(&id)?.as_str())
    }

    /// Looks up a partition by topic id and index.
    #[must_use]
    pub fn partition(&self, id: TopicId, index: PartitionIndex) -> Option<&Partition> {
        self.by_id(id)?.partition(index)
    }

    /// The topics, in ascending order of name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Topic> {
        self.by_name.values().map(|topic| &**topic)
    }

    /// The number of topics.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there are no topics.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Counts over the partitions of all topics.
    #[must_use]
    pub fn counts(&self) -> &PartitionCounts {
        &self.counts
    }

    /// The name of a topic that has this [`collision_key`].
    pub(crate) fn with_collision_key(&self, key: &str) -> Option<&TopicName> {
        let first = (key.to_owned(), TopicName::default());
        let ((found, name), ()) = self.by_collision_key.iter_from(&first).next()?;
        (found == key).then_some(name)
    }

    pub(super) fn add(&mut self, record: &TopicRecord) {
        let TopicRecord { name, topic_id: id } = record.clone();
        assert!(self.by_name.get(&name).is_none(), "topic {name} already exists");
        assert!(id != TopicId::ZERO, "topic {name} has no id");
        let taken = self.names.insert(id, name.clone());
        assert_eq!(taken, None, "topic {name} has a duplicate id");

        if let Some(key) = collision_key(name.as_str()) {
            self.by_collision_key.insert((key, name.clone()), ());
        }
        self.by_name.insert(name.clone(), Arc::new(Topic { name, id, partitions: Vec::new() }));
    }

    pub(super) fn add_partition(
        &mut self,
        id: TopicId,
        index: PartitionIndex,
        partition: Partition,
    ) {
        let (topic, counts) = self.topic_mut(id);
        let next = i32::try_from(topic.partitions.len());
        assert_eq!(Ok(index.0), next, "partition of topic {} added out of order", topic.name);
        partition.check();
        counts.add(&partition);
        topic.partitions.push(Arc::new(partition));
    }

    pub(super) fn change_partition(&mut self, record: &PartitionChangeRecord) {
        let (topic, counts) = self.topic_mut(record.topic_id);
        let partition = usize::try_from(record.partition.0)
            .ok()
            .and_then(|index| topic.partitions.get_mut(index))
            .unwrap_or_else(|| panic!("change record for unknown partition {}", record.partition));

        counts.remove(partition);
        Arc::make_mut(partition).change(record);
        counts.add(partition);
    }

    /// Replaces every partition with `updated` of it. A topic that stays the same remains shared.
    pub(super) fn update_partitions(&mut self, updated: impl Fn(&Partition) -> Partition) {
        let changes = |partition: &Arc<Partition>| updated(partition) != **partition;
        let changing = self.iter().filter(|topic| topic.partitions.iter().any(changes));

        for id in changing.map(|topic| topic.id).collect::<Vec<_>>() {
            let (topic, counts) = self.topic_mut(id);
            for partition in topic.partitions.iter_mut().filter(|partition| changes(partition)) {
                counts.remove(partition);
                *partition = Arc::new(updated(partition));
                counts.add(partition);
            }
        }
    }

    /// Removes a topic and returns its name.
    pub(super) fn remove(&mut self, record: &RemoveTopicRecord) -> TopicName {
        let id = record.topic_id;
        let name =
            self.names.remove(&id).unwrap_or_else(|| panic!("removal of unknown topic {id}"));
        let topic = self.by_name.remove(&name).expect("every topic id maps to a topic");
        for partition in &topic.partitions {
            self.counts.remove(partition);
        }

        if let Some(key) = collision_key(name.as_str()) {
            self.by_collision_key.remove(&(key, name.clone()));
        }
        name
    }

    /// A topic, and the counts that must follow its changes.
    fn topic_mut(&mut self, id: TopicId) -> (&mut Topic, &mut PartitionCounts) {
        let name = self.names.get(&id).unwrap_or_else(|| panic!("unknown topic id {id}"));
        let topic = self.by_name.get_mut(name).expect("every topic id maps to a topic");
        (Arc::make_mut(topic), &mut self.counts)
    }

    pub(crate) fn shared(&self) -> &SharedMap<TopicName, Arc<Topic>> {
        &self.by_name
    }
}
