//! The topic metadata of a test.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{TopicId, TopicName, Uuid};

use super::Scenario;
use crate::{Topic, Topics};

/// An in-memory implementation of [`Topics`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    version: i64,
    topics: BTreeMap<TopicName, Topic>,
    restorable: BTreeMap<TopicId, Topic>,
    has_trash: bool,
}

impl Cluster {
    /// Creates a topic or sets its partition count; 0 deletes it.
    pub(crate) fn set(&mut self, name: &str, partitions: i32) {
        self.version += 1;
        let name = TopicName::from(name);
        if partitions == 0 {
            self.topics.remove(&name);
            return;
        }
        let id = Uuid([u8::try_from(self.version).unwrap(); 16]);
        let new = Topic { id, name: name.clone(), partitions };
        self.topics.entry(name).or_insert(new).partitions = partitions;
    }

    /// Deletes a topic into the trash.
    pub(crate) fn trash(&mut self, name: &str) {
        self.version += 1;
        self.has_trash = true;
        let topic = self.topics.remove(&TopicName::from(name)).unwrap();
        self.restorable.insert(topic.id, topic);
    }

    pub(crate) fn undelete(&mut self, id: TopicId, name: &str) {
        self.version += 1;
        let topic = Topic { name: name.into(), ..self.restorable.remove(&id).unwrap() };
        assert_eq!(self.topics.insert(name.into(), topic), None);
    }

    pub(crate) fn purge(&mut self, id: TopicId) {
        self.version += 1;
        self.restorable.remove(&id).unwrap();
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics.values()
    }
}

impl Topics for Cluster {
    fn version(&self) -> i64 {
        self.version
    }

    fn by_name(&self, name: &TopicName) -> Option<Topic> {
        self.topics.get(name).cloned()
    }

    fn by_id(&self, id: TopicId) -> Option<Topic> {
        self.topics.values().find(|topic| topic.id == id).cloned()
    }

    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_> {
        Box::new(self.topics.keys())
    }

    fn is_restorable(&self, id: TopicId) -> bool {
        self.restorable.contains_key(&id)
    }

    fn restorable_by_name(&self, name: &TopicName) -> Option<TopicId> {
        self.restorable.values().rev().find(|topic| topic.name == *name).map(|topic| topic.id)
    }

    fn has_trash(&self) -> bool {
        self.has_trash
    }
}

impl Scenario {
    pub(crate) fn topic_id(&self, name: &str) -> TopicId {
        self.cluster.by_name(&name.into()).unwrap().id
    }

    /// Deletes a topic for good.
    pub(crate) fn delete_topic(&mut self, name: &str) {
        let id = self.topic_id(name);
        self.cluster.set(name, 0);
        self.report_deleted_topic(id);
    }

    pub(crate) fn trash_topic(&mut self, name: &str) {
        let id = self.topic_id(name);
        self.cluster.trash(name);
        self.report_deleted_topic(id);
    }

    pub(crate) fn undelete_topic(&mut self, id: TopicId, name: &str) {
        self.cluster.undelete(id, name);
        self.report_deleted_topic(id);
    }

    /// Passes a deletion, an undelete or a purge to the coordinator.
    pub(crate) fn report_deleted_topic(&mut self, id: TopicId) {
        self.groups.topics_changed(Arc::new(self.cluster.clone()));
        self.groups.deleted_topics_changed(&[id].into(), self.now);
    }

    pub(crate) fn with_topics(topics: &[(&str, i32)]) -> Self {
        let mut group = Self::new();
        topics.iter().for_each(|(name, partitions)| group.set_topic(name, *partitions));
        group
    }

    /// Creates a topic or sets its partition count; 0 deletes it.
    pub(crate) fn set_topic(&mut self, name: &str, partitions: i32) {
        self.cluster.set(name, partitions);
        self.groups.topics_changed(Arc::new(self.cluster.clone()));
    }
}
