//! The index of the topics for which each group has offsets, so that a deletion visits only the
//! groups that have read the topic.
//!
//! It is only in memory, and may list offsets that have expired since. A load reads one offset per
//! group, so a loaded group is indexed later, a page at a time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    GroupId, TopicId, TopicName, TopicPartition,
    group_record::{CoordinatorRecord, OffsetCommitValue},
};

use crate::{
    CommittedOffsets, Topics,
    offset_record::{parked_name, parked_topic_id},
};

/// A topic, and the name under which a group has offsets for it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StoredTopic {
    pub(super) id: TopicId,
    pub(super) name: TopicName,
}

impl StoredTopic {
    pub(super) fn parked(id: TopicId) -> Self {
        Self { id, name: parked_name(id) }
    }

    pub(super) fn is_parked(&self) -> bool {
        parked_topic_id(&self.name).is_some()
    }

    /// Whether an offset under this name is the topic's. Kafka, older brokers and commits with their
    /// own retention time store no topic id.
    pub(super) fn owns(&self, value: &OffsetCommitValue) -> bool {
        [self.id, TopicId::ZERO].contains(&value.topic_id)
    }
}

#[derive(Debug, Default)]
pub(super) struct OffsetIndex {
    by_group: BTreeMap<GroupId, BTreeSet<StoredTopic>>,
    by_topic: BTreeMap<TopicId, BTreeSet<GroupId>>,
    /// The loaded groups that are not fully indexed, each with the last partition that is.
    unindexed: BTreeMap<GroupId, Option<TopicPartition>>,
    /// The topics at the time of the load, which own the loaded offsets that have no topic id.
    topics_at_load: Option<Arc<dyn Topics>>,
}

impl OffsetIndex {
    pub(super) fn on_loaded<'a>(&mut self, groups: impl Iterator<Item = &'a GroupId>) {
        self.unindexed = groups.map(|group_id| (group_id.clone(), None)).collect();
    }

    /// Keeps the first real snapshot since the load, while a group is not indexed.
    pub(super) fn topics_changed(&mut self, topics: &Arc<dyn Topics>) {
        if self.unindexed.is_empty() {
            self.topics_at_load = None;
        } else if self.topics_at_load.is_none() && topics.version() >= 0 {
            self.topics_at_load = Some(Arc::clone(topics));
        }
    }

    pub(super) fn is_indexed(&self, group_id: &GroupId) -> bool {
        !self.unindexed.contains_key(group_id)
    }

    pub(super) fn unindexed(&self) -> impl Iterator<Item = &GroupId> {
        self.unindexed.keys()
    }

    pub(super) fn topics_of(&self, group_id: &GroupId) -> impl Iterator<Item = &StoredTopic> {
        self.by_group.get(group_id).into_iter().flatten()
    }

    pub(super) fn groups_of(&self, topic_id: TopicId) -> impl Iterator<Item = &GroupId> {
        self.by_topic.get(&topic_id).into_iter().flatten()
    }

    /// The topics for which some group has parked offsets. A topic may be repeated.
    pub(super) fn parked_topics(&self) -> impl Iterator<Item = TopicId> {
        self.by_group.values().flatten().filter(|topic| topic.is_parked()).map(|topic| topic.id)
    }

    /// Indexes the next page of a loaded group's offsets.
    pub(super) fn index_page(&mut self, group_id: &GroupId, offsets: &impl CommittedOffsets) {
        let Some(after) = self.unindexed.remove(group_id) else { return };
        let topics = self.topics_at_load.clone();
        let mut add = |partition: &TopicPartition, value: &OffsetCommitValue| {
            let topic = owner(&partition.topic, value, topics.as_deref());
            self.add(group_id, topic);
        };

        // The pending offsets come first: a marker may move one to a page that is already read.
        if after.is_none() {
            let pending = offsets.pending();
            for partition in pending.partitions(group_id) {
                pending
                    .candidates(group_id, partition)
                    .for_each(|(_, value)| add(partition, value));
            }
        }

        let page = offsets.group_offsets_page(group_id, after.as_ref());
        page.offsets.iter().for_each(|(partition, value)| add(partition, value));
        if page.next_after.is_some() {
            self.unindexed.insert(group_id.clone(), page.next_after);
        }
    }

    /// Indexes a record's offset, if it has one.
    pub(super) fn add_record(&mut self, record: &CoordinatorRecord, topics: &dyn Topics) {
        match record {
            CoordinatorRecord::OffsetCommit(key, Some(value)) => {
                self.add(&key.group, owner(&key.topic, value, Some(topics)));
            }
            CoordinatorRecord::ParkedOffset(key, Some(_)) => {
                self.add(&key.group, StoredTopic::parked(key.topic_id));
            }
            _ => {}
        }
    }

    pub(super) fn add(&mut self, group_id: &GroupId, topic: StoredTopic) {
        if self.by_group.get(group_id).is_some_and(|topics| topics.contains(&topic)) {
            return;
        }
        self.by_topic.entry(topic.id).or_default().insert(group_id.clone());
        self.by_group.entry(group_id.clone()).or_default().insert(topic);
    }

    pub(super) fn remove(&mut self, group_id: &GroupId, topic: &StoredTopic) {
        let Some(topics) = self.by_group.get_mut(group_id) else { return };
        topics.remove(topic);

        let first = StoredTopic { id: topic.id, name: TopicName::default() };
        let has_other_name = topics.range(first..).next().is_some_and(|next| next.id == topic.id);
        if topics.is_empty() {
            self.by_group.remove(group_id);
        }

        if !has_other_name && let Some(groups) = self.by_topic.get_mut(&topic.id) {
            groups.remove(group_id);
            if groups.is_empty() {
                self.by_topic.remove(&topic.id);
            }
        }
    }

    /// Forgets a deleted group. Its parked offsets outlive its expiration.
    pub(super) fn remove_group(&mut self, group_id: &GroupId) {
        self.unindexed.remove(group_id);

        let committed = self.topics_of(group_id).filter(|topic| !topic.is_parked());
        for topic in committed.cloned().collect::<Vec<_>>() {
            self.remove(group_id, &topic);
        }
    }
}

/// The topic of an offset that is stored under `name`. Its id is zero if that is unknown.
fn owner(name: &TopicName, value: &OffsetCommitValue, topics: Option<&dyn Topics>) -> StoredTopic {
    let by_name = || {
        let existing = topics?.by_name(name).map(|topic| topic.id);
        existing.or_else(|| topics?.restorable_by_name(name))
    };
    let id = Some(value.topic_id).filter(|id| *id != TopicId::ZERO).or_else(by_name);
    StoredTopic { id: id.unwrap_or(TopicId::ZERO), name: name.clone() }
}
