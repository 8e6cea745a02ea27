//! The deleted topics: those that can be undeleted, and the purged ones that a broker may not have
//! erased yet.
//!
//! There can be tens of thousands, so neither a change nor a comparison of two images visits all.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{BrokerId, ProducerId, Timestamp, TopicId, TopicName, Uuid};
use rpds::RedBlackTreeMapSync as Tree;

use super::{ConfigResource, Partition, Topic};
use crate::{
    MetadataRecord,
    config::Overrides,
    record::{DeletedTopicRecord, MirrorTopicRecord, PurgeReason, PurgedTopicRecord},
};

/// A topic that was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    /// The topic's id, which an undelete keeps.
    pub id: TopicId,
    /// The name that it had. Other topics may have had it, or have it now.
    pub name: TopicName,
    /// The time of the deletion.
    pub deleted_at: Timestamp,
    stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    Restorable(Box<TopicState>),
    Purged { purged_at: Timestamp, brokers: Vec<BrokerId> },
}

/// A topic's metadata at the time of its deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicState {
    /// The partitions, with their replicas, directories, epochs, ISR and ELR.
    pub topic: Arc<Topic>,
    /// The topic's own configuration.
    pub configs: Overrides,
    /// Its record, if a mirror had created it.
    pub mirror: Option<Arc<MirrorTopicRecord>>,
    /// The names that it had before an earlier undelete, by which a running transaction may know it.
    pub former_names: Vec<TopicName>,
    /// The first producer id that was unallocated. Only lower ones can have a transaction in it.
    pub next_producer_id: ProducerId,
}

impl DeletedTopic {
    pub(super) fn restorable(state: TopicState, deleted_at: Timestamp) -> Self {
        let (id, name) = (state.topic.id, state.topic.name.clone());
        Self { id, name, deleted_at, stage: Stage::Restorable(Box::new(state)) }
    }

    /// Whether it can be undeleted. Otherwise it is purged, and brokers erase its logs.
    #[must_use]
    pub fn is_restorable(&self) -> bool {
        self.state().is_some()
    }

    /// The metadata that an undelete brings back; `None` once it is purged.
    #[must_use]
    pub fn state(&self) -> Option<&TopicState> {
        match &self.stage {
            Stage::Restorable(state) => Some(state),
            Stage::Purged { .. } => None,
        }
    }

    /// The time of the purge; `None` while it is restorable.
    #[must_use]
    pub fn purged_at(&self) -> Option<Timestamp> {
        match self.stage {
            Stage::Restorable(_) => None,
            Stage::Purged { purged_at, .. } => Some(purged_at),
        }
    }

    /// The brokers that had a replica, ascending.
    #[must_use]
    pub fn brokers(&self) -> Vec<BrokerId> {
        match &self.stage {
            Stage::Restorable(state) => state.topic.brokers(),
            Stage::Purged { brokers, .. } => brokers.clone(),
        }
    }

    /// The record that purges it.
    pub(crate) fn purged_record(
        &self,
        purged_at: Timestamp,
        reason: PurgeReason,
    ) -> PurgedTopicRecord {
        PurgedTopicRecord {
            topic_id: self.id,
            name: self.name.clone(),
            deleted_at: self.deleted_at,
            purged_at,
            brokers: self.brokers(),
            reason,
        }
    }

    fn to_record(&self) -> MetadataRecord {
        match &self.stage {
            Stage::Purged { purged_at, .. } => {
                self.purged_record(*purged_at, PurgeReason::default()).into()
            }
            Stage::Restorable(state) => DeletedTopicRecord {
                topic_id: self.id,
                name: self.name.clone(),
                deleted_at: self.deleted_at,
                partitions: state.topic.partition_records().collect(),
                configs: ConfigResource::topic(self.name.as_str())
                    .records(&state.configs)
                    .collect(),
                mirror: state.mirror.as_deref().cloned(),
                former_names: state.former_names.clone(),
                next_producer_id: state.next_producer_id,
            }
            .into(),
        }
    }
}

impl From<&DeletedTopicRecord> for DeletedTopic {
    fn from(record: &DeletedTopicRecord) -> Self {
        let partitions = record.partitions.iter().map(Partition::from);
        let configs = record
            .configs
            .iter()
            .filter_map(|config| Some((config.name.clone(), config.value.clone()?)));

        let state = TopicState {
            topic: Arc::new(Topic::new(record.name.clone(), record.topic_id, partitions)),
            configs: configs.collect(),
            mirror: record.mirror.clone().map(Arc::new),
            former_names: record.former_names.clone(),
            next_producer_id: record.next_producer_id,
        };
        Self::restorable(state, record.deleted_at)
    }
}

impl From<&PurgedTopicRecord> for DeletedTopic {
    fn from(record: &PurgedTopicRecord) -> Self {
        Self {
            id: record.topic_id,
            name: record.name.clone(),
            deleted_at: record.deleted_at,
            stage: Stage::Purged { purged_at: record.purged_at, brokers: record.brokers.clone() },
        }
    }
}

/// The topics whose ids end in the same byte. Images share a shard until one of its topics changes.
type Shard = BTreeMap<TopicId, Arc<DeletedTopic>>;

fn shard_of(id: TopicId) -> u8 {
    id.0[15]
}

/// The deleted topics. None has the id of an existing topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletedTopics {
    /// No shard is empty.
    shards: BTreeMap<u8, Arc<Shard>>,
    /// The restorable topics, by the time of the deletion.
    restorable: Tree<(Timestamp, TopicId), Arc<DeletedTopic>>,
    /// The restorable topics.
    by_name: Tree<(TopicName, Timestamp, TopicId), Arc<DeletedTopic>>,
    /// The restorable topics, by each of their former names.
    by_former_name: Tree<(TopicName, TopicId), Arc<DeletedTopic>>,
    /// The purged topics, by the time of the purge.
    purged: Tree<(Timestamp, TopicId), Arc<DeletedTopic>>,
    /// The number of partitions of the restorable topics.
    partition_count: usize,
}

impl DeletedTopics {
    /// Looks up a restorable or purged topic.
    #[must_use]
    pub fn by_id(&self, id: TopicId) -> Option<&DeletedTopic> {
        self.shards.get(&shard_of(id))?.get(&id).map(|topic| &**topic)
    }

    /// Whether the topic with this id can be undeleted.
    #[must_use]
    pub fn is_restorable(&self, id: TopicId) -> bool {
        self.by_id(id).is_some_and(DeletedTopic::is_restorable)
    }

    /// The restorable topics that had this name, the latest deletion first.
    pub fn by_name<'a>(
        &'a self,
        name: &str,
    ) -> impl DoubleEndedIterator<Item = &'a DeletedTopic> + use<'a> {
        let name = TopicName::from(name);
        let first = (name.clone(), Timestamp(i64::MIN), Uuid::ZERO);
        let last = (name, Timestamp(i64::MAX), Uuid([u8::MAX; 16]));
        self.by_name.range(first..=last).rev().map(|(_, topic)| &**topic)
    }

    /// The restorable topics that had this name before an earlier undelete.
    pub(crate) fn by_former_name<'a>(
        &'a self,
        name: &TopicName,
    ) -> impl Iterator<Item = &'a DeletedTopic> + use<'a> {
        let all_ids = (name.clone(), Uuid::ZERO)..=(name.clone(), Uuid([u8::MAX; 16]));
        self.by_former_name.range(all_ids).map(|(_, topic)| &**topic)
    }

    /// The restorable topics, the earliest deletion first.
    pub fn restorable(&self) -> impl DoubleEndedIterator<Item = &DeletedTopic> {
        self.restorable.values().map(|topic| &**topic)
    }

    /// The purged topics, the earliest purge first.
    pub fn purged(&self) -> impl Iterator<Item = &DeletedTopic> {
        self.purged.values().map(|topic| &**topic)
    }

    /// The restorable topics, and then the purged ones.
    pub fn iter(&self) -> impl Iterator<Item = &DeletedTopic> {
        self.restorable().chain(self.purged())
    }

    /// The number of restorable topics.
    #[must_use]
    pub fn restorable_count(&self) -> usize {
        self.restorable.size()
    }

    /// The number of purged topics.
    #[must_use]
    pub fn purged_count(&self) -> usize {
        self.purged.size()
    }

    /// The number of partitions of the restorable topics.
    #[must_use]
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// The ids whose state differs in `newer`.
    pub(crate) fn changed_ids(&self, newer: &Self) -> BTreeSet<TopicId> {
        let mut changed = BTreeSet::new();
        for (one, other) in [(self, newer), (newer, self)] {
            for (key, shard) in &one.shards {
                let other = other.shards.get(key);
                if other.is_some_and(|other| Arc::ptr_eq(shard, other)) {
                    continue;
                }

                let differs = |id: &TopicId| other.and_then(|other| other.get(id)) != shard.get(id);
                changed.extend(shard.keys().copied().filter(differs));
            }
        }
        changed
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.iter().map(DeletedTopic::to_record)
    }

    /// Adds a topic, or replaces the one with its id.
    pub(super) fn set(&mut self, topic: DeletedTopic) {
        self.remove(topic.id);

        let (id, topic) = (topic.id, Arc::new(topic));
        match &topic.stage {
            Stage::Restorable(state) => {
                let name = topic.name.clone();
                self.partition_count += state.topic.partition_count();
                self.restorable.insert_mut((topic.deleted_at, id), Arc::clone(&topic));
                self.by_name.insert_mut((name, topic.deleted_at, id), Arc::clone(&topic));
                for name in &state.former_names {
                    self.by_former_name.insert_mut((name.clone(), id), Arc::clone(&topic));
                }
            }
            Stage::Purged { purged_at, .. } => {
                self.purged.insert_mut((*purged_at, id), Arc::clone(&topic));
            }
        }
        Arc::make_mut(self.shards.entry(shard_of(id)).or_default()).insert(id, topic);
    }

    pub(super) fn remove(&mut self, id: TopicId) {
        let Some(shard) = self.shards.get_mut(&shard_of(id)) else { return };
        let Some(topic) = Arc::make_mut(shard).remove(&id) else { return };
        if shard.is_empty() {
            self.shards.remove(&shard_of(id));
        }

        match &topic.stage {
            Stage::Restorable(state) => {
                self.partition_count -= state.topic.partition_count();
                self.restorable.remove_mut(&(topic.deleted_at, id));
                self.by_name.remove_mut(&(topic.name.clone(), topic.deleted_at, id));
                for name in &state.former_names {
                    self.by_former_name.remove_mut(&(name.clone(), id));
                }
            }
            Stage::Purged { purged_at, .. } => {
                self.purged.remove_mut(&(*purged_at, id));
            }
        }
    }
}
