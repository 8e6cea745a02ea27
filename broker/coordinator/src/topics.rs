//! The topic metadata that groups depend on.

use std::{collections::BTreeSet, fmt};

use protocol::{GroupId, TopicId, TopicName};

/// A topic of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic id, which changes when the topic is recreated.
    pub id: TopicId,
    /// The topic name.
    pub name: TopicName,
    /// The number of partitions.
    pub partitions: i32,
}

/// A snapshot of the cluster's topics. The caller implements it over its metadata image.
pub trait Topics: fmt::Debug + Send + Sync {
    /// A version that increases with every topic change, such as the metadata log offset.
    fn version(&self) -> i64;

    /// Looks up a topic by name.
    fn by_name(&self, name: &TopicName) -> Option<Topic>;

    /// Looks up a topic by id.
    fn by_id(&self, id: TopicId) -> Option<Topic>;

    /// The names of all topics.
    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_>;

    /// Whether the topic is deleted, and can be undeleted.
    fn is_restorable(&self, _id: TopicId) -> bool {
        false
    }

    /// The last deleted topic of this name that can be undeleted.
    fn restorable_by_name(&self, _name: &TopicName) -> Option<TopicId> {
        None
    }

    /// Whether a group must keep its position in the topic.
    fn exists_or_is_restorable(&self, id: TopicId) -> bool {
        self.by_id(id).is_some() || self.is_restorable(id)
    }

    /// Whether any topic can be undeleted, or was undeleted recently.
    fn has_trash(&self) -> bool {
        false
    }

    /// Whether a topic that the snapshot lacks will never return.
    fn is_complete(&self) -> bool {
        self.version() >= 0
    }

    /// Whether a mirror still copies the topic.
    fn is_mirrored(&self, _id: TopicId) -> bool {
        false
    }

    /// Whether that mirror also copies this group's offsets. It may be slow.
    fn mirrors_group(&self, _id: TopicId, _group_id: &GroupId) -> bool {
        false
    }
}

/// The rights of a request's sender on topics.
pub trait TopicAccess: fmt::Debug + Send + Sync {
    /// Whether the sender may know of the topic.
    fn may_describe(&self, topic: &TopicName) -> bool;
}

/// The empty snapshot, used until the caller supplies one.
#[derive(Debug)]
pub(crate) struct NoTopics;

impl Topics for NoTopics {
    fn version(&self) -> i64 {
        -1
    }

    fn by_name(&self, _: &TopicName) -> Option<Topic> {
        None
    }

    fn by_id(&self, _: TopicId) -> Option<Topic> {
        None
    }

    fn names(&self) -> Box<dyn Iterator<Item = &TopicName> + '_> {
        Box::new(std::iter::empty())
    }
}

/// A hash that changes when one of these topics is created, deleted or expanded (KIP-1101). 0 if
/// none exists.
///
/// It is stored in the log, so that the next coordinator detects changes. Kafka uses a different
/// hash, so taking over a log written by Kafka causes one reassignment.
pub(crate) fn metadata_hash(names: &BTreeSet<&TopicName>, topics: &dyn Topics) -> i64 {
    let found = names.iter().filter_map(|name| topics.by_name(name));
    hash_partition_counts(found.map(|topic| (topic.id, topic.partitions)))
}

/// The hash of [`metadata_hash`], for topics with their partition counts.
pub(crate) fn hash_partition_counts(topics: impl Iterator<Item = (TopicId, i32)>) -> i64 {
    let mut topics = topics.peekable();
    if topics.peek().is_none() {
        return 0;
    }
    // FNV-1a is enough: the cluster generates topic ids, so clients can't force collisions.
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let bytes =
        topics.flat_map(|(id, partitions)| id.0.into_iter().chain(partitions.to_be_bytes()));
    bytes.fold(0xcbf2_9ce4_8422_2325, mix).cast_signed()
}
