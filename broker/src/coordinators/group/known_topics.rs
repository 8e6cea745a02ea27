//! Adapts a metadata image to the `Topics` trait, through which groups resolve their subscriptions.

use std::sync::Arc;

use coordinator::{Topic, Topics};
use metadata::ClusterImage;
use protocol::{GroupId, TopicId, TopicName, bug};

/// The topics of one image.
#[derive(Debug)]
pub(super) struct KnownTopics {
    pub(super) image: Arc<ClusterImage>,
    /// The image's index in the metadata log.
    pub(super) index: i64,
}

impl Default for KnownTopics {
    /// No topics, until the first image is published.
    fn default() -> Self {
        Self { image: Arc::default(), index: -1 }
    }
}

impl Topics for KnownTopics {
    fn version(&self) -> i64 {
        self.index
    }

    fn by_name(&self, name: &TopicName) -> Option<Topic> {
        self.image.topics().get(name.as_str()).map(to_coordinator_topic)
    }

    fn by_id(&self, id: TopicId) -> Option<Topic> {
        self.image.topics().by_id(id).map(to_coordinator_topic)
    }

    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_> {
        Box::new(self.image.topics().iter().map(|topic| &topic.name))
    }

    fn is_restorable(&self, id: TopicId) -> bool {
        self.image.deleted_topics().is_restorable(id) && !bug!(DeletionDropsGroupOffsets)
    }

    fn restorable_by_name(&self, name: &TopicName) -> Option<TopicId> {
        self.image.deleted_topics().by_name(name.as_str()).next().map(|topic| topic.id)
    }

    fn has_trash(&self) -> bool {
        self.image.deleted_topics().restorable_count() > 0
            || self.image.restorations().iter().next().is_some()
    }

    fn is_complete(&self) -> bool {
        self.index >= 0 && !self.image.recovery().is_open
    }

    fn is_mirrored(&self, id: TopicId) -> bool {
        self.image.mirrors().is_read_only(id)
    }

    fn mirrors_group(&self, id: TopicId, group_id: &GroupId) -> bool {
        self.image
            .mirrors()
            .copier_of(id)
            .is_some_and(|it| it.config().selects_group(group_id.as_str()))
    }
}

fn to_coordinator_topic(topic: &metadata::Topic) -> Topic {
    Topic {
        id: topic.id,
        name: topic.name.clone(),
        partitions: i32::try_from(topic.partition_count())
            .expect("a partition count fits in an i32"),
    }
}
