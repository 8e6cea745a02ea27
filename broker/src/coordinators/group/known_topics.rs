//! The topics of the cluster as its groups want to know them: those of one image.

use std::sync::Arc;

use coordinator::{Topic, Topics};
use metadata::ClusterImage;
use protocol::{TopicId, TopicName};

/// The topics of one image.
#[derive(Debug)]
pub(super) struct KnownTopics {
    pub(super) image: Arc<ClusterImage>,
    /// Where it stands in the metadata log.
    pub(super) index: i64,
}

impl Default for KnownTopics {
    /// Before the first image: none.
    fn default() -> Self {
        Self { image: Arc::default(), index: -1 }
    }
}

impl Topics for KnownTopics {
    fn version(&self) -> i64 {
        self.index
    }

    fn by_name(&self, name: &TopicName) -> Option<Topic> {
        self.image.topics().get(name.as_str()).map(known)
    }

    fn by_id(&self, id: TopicId) -> Option<Topic> {
        self.image.topics().by_id(id).map(known)
    }

    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_> {
        Box::new(self.image.topics().iter().map(|topic| &topic.name))
    }
}

fn known(topic: &metadata::Topic) -> Topic {
    Topic {
        id: topic.id,
        name: topic.name.clone(),
        partitions: i32::try_from(topic.partition_count())
            .expect("partitions are numbered by an i32"),
    }
}
