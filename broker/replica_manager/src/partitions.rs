//! The partitions that this broker hosts, and their lookup for a request.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{Arc, MutexGuard},
};

use arc_swap::ArcSwap;
use metadata::ClusterImage;
use protocol::{BrokerId, ErrorCode, PartitionIndex, TopicId, TopicName, sync::Mutex};

use super::{
    Key,
    log_dirs::{OpenRequest, Retry},
    partition::Partition,
};

/// The hosted partitions. A lookup of one takes no lock.
#[derive(Debug, Default)]
pub struct Partitions {
    pub(crate) hosted: ArcSwap<BTreeMap<Key, Arc<Partition>>>,
    /// Partitions that are assigned to this broker, but whose logs could not be opened.
    missing: Mutex<BTreeMap<Key, MissingLog>>,
}

/// A log that is not open: the request to open it, and whether that is retried.
#[derive(Debug)]
pub(crate) struct MissingLog {
    pub(crate) request: OpenRequest,
    pub(crate) retry: Retry,
    /// Whether this was not the first attempt.
    pub(crate) was_retried: bool,
}

impl Partitions {
    /// A partition by its topic's id.
    ///
    /// Errors: UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION; NOT_LEADER_OR_FOLLOWER if this broker
    /// is not a replica, KAFKA_STORAGE_ERROR if it is one but could not open the log.
    pub fn by_id(
        &self,
        image: &ClusterImage,
        id: TopicId,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(partition) = self.hosted.load().get(&(id, index)) {
            return Ok(Arc::clone(partition));
        }
        let topic = image.topics().by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
        topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        Err(if self.missing().contains_key(&(id, index)) {
            ErrorCode::KafkaStorageError
        } else {
            ErrorCode::NotLeaderOrFollower
        })
    }

    /// A partition by its topic's name.
    ///
    /// Errors: as [`Partitions::by_id`], with UNKNOWN_TOPIC_OR_PARTITION for an unknown name.
    pub fn by_name(
        &self,
        image: &ClusterImage,
        name: &TopicName,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let topic = image.topics().get(name.as_str());
        let topic = topic.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        self.by_id(image, topic.id, index)
    }

    /// All hosted partitions, ordered by topic id.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.hosted.load().values().cloned().collect()
    }

    /// The hosted partitions of the topic that has this name in the image.
    pub fn of_topic(&self, image: &ClusterImage, name: &str) -> Vec<Arc<Partition>> {
        image.topics().get(name).map(|topic| self.of_topic_id(topic.id)).unwrap_or_default()
    }

    /// The hosted partitions of one topic.
    pub(crate) fn of_topic_id(&self, id: TopicId) -> Vec<Arc<Partition>> {
        let keys = (id, PartitionIndex(0))..=(id, PartitionIndex(i32::MAX));
        self.hosted.load().range(keys).map(|(_, partition)| Arc::clone(partition)).collect()
    }

    /// The partitions of the topics for whose first hosted partition `is_selected` holds. The others
    /// are not visited.
    pub fn of_topics(&self, is_selected: impl Fn(&Partition) -> bool) -> Vec<Arc<Partition>> {
        let (hosted, mut selected) = (self.hosted.load_full(), Vec::new());
        let mut next = hosted.iter().next();
        while let Some((first, partition)) = next {
            let last = (first.0, PartitionIndex(i32::MAX));
            if is_selected(partition) {
                selected.extend(hosted.range(*first..=last).map(|(_, it)| Arc::clone(it)));
            }
            next = hosted.range((Bound::Excluded(last), Bound::Unbounded)).next();
        }
        selected
    }

    /// The hosted partitions that `leader` leads in the image. The others are not visited.
    pub fn led_by(&self, leader: BrokerId, image: &ClusterImage) -> Vec<Arc<Partition>> {
        let hosted = self.hosted.load_full();
        let keys = image.topics().iter().flat_map(|topic| {
            let led = topic.partitions().filter(|(_, it)| it.leader == Some(leader));
            led.map(|(index, _)| (topic.id, index))
        });
        keys.filter_map(|key| hosted.get(&key).cloned()).collect()
    }

    /// The number of assigned partitions whose logs could not be opened.
    pub fn missing_count(&self) -> usize {
        self.missing().len()
    }

    pub(crate) fn is_open_retriable(&self, key: &Key) -> bool {
        self.missing().get(key).is_some_and(|missing| missing.retry != Retry::Never)
    }

    /// The stalled directory in which a partition's log is being opened.
    pub(crate) fn pending_dir(&self, key: &Key) -> Option<protocol::DirectoryId> {
        match self.missing().get(key)?.retry {
            Retry::Pending(dir) => Some(dir),
            Retry::Later | Retry::Never => None,
        }
    }

    pub(crate) fn has_open_failed_permanently(&self, key: &Key) -> bool {
        self.missing().get(key).is_some_and(|missing| missing.retry == Retry::Never)
    }

    /// Whether an open that is still retried has failed more than once.
    pub(crate) fn does_open_keep_failing(&self, key: &Key) -> bool {
        let keeps_failing =
            |missing: &MissingLog| missing.retry == Retry::Later && missing.was_retried;
        self.missing().get(key).is_some_and(keeps_failing)
    }

    pub(crate) fn missing(&self) -> MutexGuard<'_, BTreeMap<Key, MissingLog>> {
        self.missing.lock()
    }
}
