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
}

impl Scenario {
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
