//! The state of a cluster that a rehearsal starts from, built from the responses of its APIs.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, DirectoryId, PartitionIndex, TopicId,
    api::{describe_log_dirs::DescribeLogDirsResult, describe_replicas::DescribedReplica},
};

use super::{Disk, Node};
use crate::{
    BrokerRegistration, ClusterImage, DiskUsage, ELECTION_KEYS, MetadataRecord, MetadataVersion,
    Partition, ResourceType, Settings, config::Overrides, validate_topic_name,
};

/// Why metadata records cannot be rehearsed on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InputError {
    /// The user may not read a value that elections depend on.
    #[error("this user may not read {0}")]
    HiddenValue(String),
    /// The records are not those of an image.
    #[error("the broker's metadata is inconsistent: {0}")]
    Inconsistent(&'static str),
}

/// A log directory, as its broker describes it.
#[derive(Clone, Debug)]
pub(super) struct LogDir {
    path: String,
    /// DescribeLogDirs has no ids, so this comes from the replicas in the directory.
    pub(super) id: Option<DirectoryId>,
    /// The space for new replicas.
    pub(super) free_bytes: Option<u64>,
}

/// The metadata, the quorum, and optionally the brokers' disks and logs.
#[derive(Clone, Debug)]
pub struct Inputs {
    pub(super) image: ClusterImage,
    pub(super) index: i64,
    pub(super) settings: Settings,
    /// Each voter, and whether it is caught up with the active controller.
    pub(super) voters: BTreeMap<BrokerId, bool>,
    /// The running controllers that could become voters.
    pub(super) observers: Vec<BrokerId>,
    /// The directory id of each controller's store.
    stores: BTreeSet<(BrokerId, DirectoryId)>,
    pub(super) log_dirs: BTreeMap<BrokerId, Vec<LogDir>>,
    /// Only the sizes of the partitions.
    pub(super) usage: DiskUsage,
    logs: BTreeMap<(TopicId, PartitionIndex, BrokerId), DescribedReplica>,
}

impl Inputs {
    /// Builds the image at `index` from the records of DescribeMetadata, which must have all topics.
    ///
    /// # Errors
    /// If a value that elections use is hidden, or the records contradict each other.
    pub fn new(records: &[MetadataRecord], index: i64) -> Result<Self, InputError> {
        let mut image = ClusterImage::default();
        for record in records {
            if is_needed(&image, record)? {
                image.replay(record);
            }
        }

        Ok(Self {
            image,
            index,
            settings: Settings::default(),
            voters: BTreeMap::new(),
            observers: Vec::new(),
            stores: BTreeSet::new(),
            log_dirs: BTreeMap::new(),
            usage: DiskUsage::default(),
            logs: BTreeMap::new(),
        })
    }

    /// Sets each voter with whether it is caught up, the controllers that do not vote, and the active
    /// controller's static values of [`ELECTION_KEYS`].
    pub fn set_quorum(
        &mut self,
        voters: BTreeMap<BrokerId, bool>,
        observers: Vec<BrokerId>,
        election_defaults: Overrides,
    ) {
        self.voters = voters;
        self.observers = observers;
        self.settings.static_config = election_defaults;
    }

    /// Takes in a controller's directory id from DescribeQuorum. A log directory with this id also
    /// holds the controller's store.
    pub fn add_store(&mut self, controller: BrokerId, directory: DirectoryId) {
        self.stores.insert((controller, directory));
    }

    /// Takes in a broker's response to DescribeLogDirs.
    pub fn add_log_dirs(&mut self, broker: BrokerId, results: &[DescribeLogDirsResult]) {
        let mut dirs = Vec::new();
        for result in results.iter().filter(|result| result.error_code.is_none()) {
            let mut id = None;
            for listed in &result.topics {
                let Some(topic) = self.image.topics().get(listed.name.as_str()) else { continue };
                for replica in listed.partitions.iter().filter(|replica| !replica.is_future_key) {
                    let index = replica.partition_index;
                    let Some(partition) = topic.partition(index) else { continue };
                    let assigned = partition.directory(broker);
                    id = id.or_else(|| assigned.filter(|dir| *dir != DirectoryId::ZERO));

                    let size = self.usage.partition_bytes.entry((topic.id, index)).or_default();
                    *size = u64::try_from(replica.partition_size).unwrap_or(0).max(*size);
                }
            }

            let is_closed = result.is_cordoned || result.is_full;
            let free_bytes =
                if is_closed { Some(0) } else { u64::try_from(result.usable_bytes).ok() };
            let path = without_trailing_slash(&result.log_dir).to_owned();
            dirs.push(LogDir { path, id, free_bytes });
        }
        self.log_dirs.insert(broker, dirs);
    }

    /// Takes in one replica of a broker's response to DescribeReplicas. A rehearsal uses those of the
    /// leaders, and of the replicas outside the ISR.
    pub fn add_log(&mut self, broker: BrokerId, topic_id: TopicId, log: DescribedReplica) {
        if log.error_code.is_none() {
            self.logs.insert((topic_id, log.partition_index, broker), log);
        }
    }

    /// The parts of the image that elections use: brokers, topics and their election settings.
    #[must_use]
    pub fn image(&self) -> &ClusterImage {
        &self.image
    }

    /// The brokers and voters, by id.
    #[must_use]
    pub fn nodes(&self) -> Vec<Node> {
        let node = |id: BrokerId| {
            let broker = self.image.brokers().get(id);
            let dirs = broker.iter().flat_map(|broker| &broker.log_dirs);
            let disk = |dir: &DirectoryId| Disk {
                id: dir.to_string(),
                path: self.path(id, *dir).map(str::to_owned),
            };
            Node {
                id: id.0,
                zone: broker.and_then(|broker| broker.rack.clone()),
                is_broker: broker.is_some(),
                is_voter: self.voters.contains_key(&id),
                is_live: self.is_live(id),
                disks: dirs.map(disk).collect(),
            }
        };
        self.node_ids().into_iter().map(node).collect()
    }

    pub(super) fn node_ids(&self) -> BTreeSet<BrokerId> {
        let brokers = self.image.brokers().iter().map(|broker| broker.id);
        brokers.chain(self.voters.keys().copied()).collect()
    }

    /// As in the stop check, a voter whose broker is not active is either stopping or starting.
    pub(super) fn is_live(&self, id: BrokerId) -> bool {
        self.voters.get(&id) != Some(&false)
            && self.image.brokers().get(id).is_none_or(BrokerRegistration::is_active)
    }

    /// Each voter, and whether it is live.
    pub(super) fn available_voters(&self) -> impl Iterator<Item = (BrokerId, bool)> {
        self.voters.keys().map(|id| (*id, self.is_live(*id)))
    }

    /// The log directory that is known to hold the store of a broker's controller. A replaced disk
    /// has another id than its store, so `None` does not prove that the store is elsewhere.
    pub(super) fn store_disk(&self, id: BrokerId) -> Option<DirectoryId> {
        let broker = self.image.brokers().get(id)?;
        broker.log_dirs.iter().copied().find(|dir| self.stores.contains(&(id, *dir)))
    }

    pub(super) fn path(&self, broker: BrokerId, directory: DirectoryId) -> Option<&str> {
        let found = self.log_dirs.get(&broker)?.iter().find(|dir| dir.id == Some(directory))?;
        Some(&found.path)
    }

    pub(super) fn log(
        &self,
        topic_id: TopicId,
        index: PartitionIndex,
        broker: BrokerId,
    ) -> Option<&DescribedReplica> {
        self.logs.get(&(topic_id, index, broker))
    }

    /// The active brokers that have not reported the free space of all their directories.
    pub(super) fn brokers_without_log_dirs(&self) -> Vec<BrokerId> {
        let has_reported = |id: &BrokerId| {
            let dirs = self.log_dirs.get(id);
            dirs.is_some_and(|dirs| dirs.iter().all(|dir| dir.free_bytes.is_some()))
        };
        let active = self.image.brokers().iter().filter(|broker| broker.is_active());
        active.map(|broker| broker.id).filter(|id| !has_reported(id)).collect()
    }
}

/// A broker reports a path as `log.dirs` spells it, and a user may spell it the other way.
pub(super) fn without_trailing_slash(path: &str) -> &str {
    let trimmed = path.trim_end_matches('/');
    if trimmed.is_empty() { path } else { trimmed }
}

/// Whether a rehearsal uses a record. The record comes from the network, so this also checks all
/// that its replay asserts.
fn is_needed(image: &ClusterImage, record: &MetadataRecord) -> Result<bool, InputError> {
    let topics = image.topics();
    let violation = match record {
        MetadataRecord::FeatureLevel(feature) if feature.name == MetadataVersion::FEATURE => {
            let is_known = MetadataVersion::from_level(feature.level).is_some();
            (!is_known).then_some("its metadata.version is unknown to this release")
        }
        MetadataRecord::RegisterBroker(broker) => {
            image.brokers().get(broker.broker_id).map(|_| "a broker is registered twice")
        }
        MetadataRecord::Controller(_) => None,
        MetadataRecord::Topic(topic) => {
            // Suggested commands rely on a valid name, which needs no quotes.
            let is_valid = validate_topic_name(topic.name.as_str()).is_ok()
                && topic.topic_id != TopicId::ZERO
                && topics.get(topic.name.as_str()).is_none()
                && topics.by_id(topic.topic_id).is_none();
            (!is_valid).then_some("a topic's name or id is invalid or not unique")
        }
        MetadataRecord::Partition(partition) => {
            let next = topics.by_id(partition.topic_id).map(|topic| topic.partition_count());
            if next.is_some_and(|next| usize::try_from(partition.partition.0) == Ok(next)) {
                Partition::from(partition).violation()
            } else {
                Some("a partition is out of order")
            }
        }
        MetadataRecord::Config(config) => {
            let owner = match ResourceType::from_code(config.resource_type) {
                Some(ResourceType::Topic) => format!("topic {:?}", config.resource_name),
                Some(ResourceType::Broker) => "the cluster".to_owned(),
                _ => return Ok(false),
            };
            if config.value.is_none() && ELECTION_KEYS.contains(&config.name.as_str()) {
                return Err(InputError::HiddenValue(format!("{} of {owner}", config.name)));
            }

            // Topics with the same election settings then share one resolved configuration.
            let is_used = ELECTION_KEYS.contains(&config.name.as_str())
                || config.name == crate::CORDONED_LOG_DIRS;
            return Ok(is_used);
        }
        _ => return Ok(false),
    };
    violation.map_or(Ok(true), |reason| Err(InputError::Inconsistent(reason)))
}
