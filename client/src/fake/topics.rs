//! The topic metadata that the fake broker gives the group coordinator.

use coordinator::{Topic, Topics};
use protocol::{TopicId, TopicName};

/// All topics of the fake broker.
#[derive(Clone, Debug, Default)]
pub(super) struct AllTopics(pub(super) Vec<Topic>);

impl Topics for AllTopics {
    /// Topics and partitions are only ever added, so their count serves as a version.
    fn version(&self) -> i64 {
        self.0.iter().map(|topic| 1 + i64::from(topic.partitions)).sum()
    }

    fn by_name(&self, name: &TopicName) -> Option<Topic> {
        self.0.iter().find(|topic| topic.name == *name).cloned()
    }

    fn by_id(&self, id: TopicId) -> Option<Topic> {
        self.0.iter().find(|topic| topic.id == id).cloned()
    }

    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_> {
        Box::new(self.0.iter().map(|topic| &topic.name))
    }
}
