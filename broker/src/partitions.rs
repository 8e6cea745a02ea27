//! The partitions that this broker holds replicas of, and how they follow the image of the cluster.

use std::{
    collections::BTreeMap,
    ops::Bound,
    sync::{Arc, MutexGuard, PoisonError},
};

use arc_swap::ArcSwap;
use metadata::{
    ClusterImage, ConfigResource, Delta, LeaderRecoveryState, Partition as Decided, ResourceType,
    config::TopicConfig,
};
use protocol::{
    BrokerId, DirectoryId, ErrorCode, PartitionIndex, TopicId, TopicName, TopicPartition,
};
use replica::{ActiveBrokers, Assignment};
use tokio::sync::Mutex;
use tracing::info;

use crate::{
    assignment_log, blocking,
    broker::Broker,
    directory_assignments::DirectoryAssignments,
    log_dirs::{Opening, Retry},
    partition::Partition,
    replication::{Leadership, Replication},
    topic_config,
};

type Key = (TopicId, PartitionIndex);

/// How many logs are tried again at a time.
const REOPENED_AT_ONCE_MAX: usize = 8;

/// The registry. Looking up takes no lock.
#[derive(Debug, Default)]
pub(crate) struct Partitions {
    held: ArcSwap<BTreeMap<Key, Arc<Partition>>>,
    /// What should be held and couldn't be opened.
    missing: std::sync::Mutex<BTreeMap<Key, (Opening, Retry)>>,
    /// One change at a time.
    changing: Mutex<()>,
    replication: Replication,
    directory_assignments: DirectoryAssignments,
}

impl Partitions {
    /// A partition by its topic's id.
    ///
    /// Errors: UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION; NOT_LEADER_OR_FOLLOWER where others
    /// have it, KAFKA_STORAGE_ERROR where this broker should.
    pub(crate) fn by_id(
        &self,
        image: &ClusterImage,
        id: TopicId,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(partition) = self.held.load().get(&(id, index)) {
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
    pub(crate) fn by_name(
        &self,
        image: &ClusterImage,
        name: &TopicName,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let topic = image.topics().get(name.as_str());
        let topic = topic.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        self.by_id(image, topic.id, index)
    }

    /// Who follows whom, and who is in sync.
    pub(crate) fn replication(&self) -> &Replication {
        &self.replication
    }

    /// Which of them are in other directories than the cluster knows.
    pub(crate) fn directory_assignments(&self) -> &DirectoryAssignments {
        &self.directory_assignments
    }

    /// All that are held, in the order of their topics' ids.
    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        self.held.load().values().cloned().collect()
    }

    /// How many should be held and couldn't be opened.
    pub(crate) fn missing_count(&self) -> usize {
        self.missing().len()
    }

    /// Does what the difference to the published image says: opens and deletes partitions, hands
    /// out roles and configurations. Then publishes the newer one, before anybody else has a turn.
    pub(crate) async fn apply(&self, broker: &Arc<Broker>, newer: &Arc<ClusterImage>, index: i64) {
        let _turn = self.changing.lock().await;
        if broker.image_index() < 0 {
            let (broker, image) = (Arc::clone(broker), Arc::clone(newer));
            let looked = move || broker.log_dirs.set_strays_aside(&broker, &image);
            let looked = blocking::begin(looked).await;
            looked.expect("it compares names and calls the disk");
        }
        let delta = broker.image.load().delta(newer);
        let mut held = BTreeMap::clone(&self.held.load());
        self.remove(broker, &delta, &mut held).await;
        self.open(broker, newer, &delta, &mut held).await;
        self.held.store(Arc::new(held));
        self.assign(broker, newer, &delta);
        assignment_log::log_changes(broker.id(), &delta);
        self.configure(broker, newer, &delta);
        broker.groups.follow(broker, &self.all());
        let deleted: Vec<_> =
            delta.removed_topics.values().map(|topic| topic.name.clone()).collect();
        if !deleted.is_empty() {
            broker.groups.topics_deleted(&deleted);
        }
        broker.publish(Arc::clone(newer), index);
    }

    async fn remove(
        &self,
        broker: &Arc<Broker>,
        delta: &Delta,
        held: &mut BTreeMap<Key, Arc<Partition>>,
    ) {
        let (mut gone, mut unopened) = (Vec::new(), Vec::new());
        for topic in delta.removed_topics.values() {
            for (index, _) in topic.partitions() {
                gone.extend(held.remove(&(topic.id, index)));
                self.replication.unfollow((topic.id, index));
                let missing = self.missing().remove(&(topic.id, index));
                unopened.extend(missing.map(|(opening, _)| opening));
            }
        }
        broker.log_dirs.delete_unopened(broker, unopened).await;
        if gone.is_empty() {
            return;
        }
        // Unpublished first, so that no request finds what is being deleted.
        self.held.store(Arc::new(held.clone()));
        broker.log_dirs.delete_all(broker, gone).await;
    }

    async fn open(
        &self,
        broker: &Arc<Broker>,
        image: &Arc<ClusterImage>,
        delta: &Delta,
        held: &mut BTreeMap<Key, Arc<Partition>>,
    ) {
        let mut openings = Vec::new();
        for (id, topic) in &delta.topics {
            let name = &topic.topic.name;
            let missing = topic.partitions.iter().filter(|(index, partition)| {
                partition.newer.replicas.contains(&broker.id())
                    && !held.contains_key(&(*id, **index))
                    && !self.is_tried_later(&(*id, **index))
            });
            let mut missing = missing.peekable();
            if missing.peek().is_none() {
                continue;
            }
            let config = Arc::new(topic_config::resolve(&broker.config, image, name.as_str()));
            for (index, partition) in missing {
                let name = TopicPartition { topic: name.clone(), partition: *index };
                let noted = partition.newer.directory(broker.id());
                let is_lost = noted.is_some_and(|id| broker.log_dirs.has_lost(id));
                let is_out_of_reach = is_lost && !broker.log_dirs.hold(&name);
                let opening = Opening { name, topic_id: *id, config: Arc::clone(&config) };
                if is_out_of_reach {
                    // It's there again when the disk is. Elsewhere it would begin anew.
                    self.missing().insert((*id, *index), (opening, Retry::Never));
                } else {
                    openings.push(opening);
                }
            }
        }
        self.open_all(broker, openings, held).await;
    }

    async fn open_all(
        &self,
        broker: &Arc<Broker>,
        openings: Vec<Opening>,
        held: &mut BTreeMap<Key, Arc<Partition>>,
    ) {
        if openings.is_empty() {
            return;
        }
        let count = openings.len();
        for (opening, opened) in broker.log_dirs.open_all(broker, openings).await {
            let key = (opening.topic_id, opening.name.partition);
            match opened {
                Ok(partition) => {
                    self.missing().remove(&key);
                    held.insert(key, partition);
                }
                Err(retry) => {
                    self.missing().insert(key, (opening, retry));
                }
            }
        }
        info!(count, missing = self.missing().len(), "partitions opened");
    }

    /// Has others lead what has failed here since it was opened, though its directory works.
    pub(crate) fn give_up_failed(&self, broker: &Broker) {
        let image = broker.image.load();
        for partition in self.held.load().values().filter(|held| held.has_failed_alone()) {
            let (id, index) = partition.key();
            let decided = image.topics().by_id(id).and_then(|topic| topic.partition(index));
            if let Some(decided) = decided {
                self.tell_place(partition, decided.directory(broker.id()));
            }
        }
    }

    fn tell_place(&self, partition: &Partition, noted: Option<DirectoryId>) {
        if partition.has_failed_alone() {
            self.directory_assignments.cannot_open(partition.key(), noted);
        } else {
            self.directory_assignments.look_at(partition, noted);
        }
    }

    /// Tries again to open what couldn't be opened for a reason that may have passed. To check a log may take long, and
    /// the decisions of the controller don't wait for more than a few.
    pub(crate) async fn reopen(&self, broker: &Arc<Broker>) {
        let mut last = None;
        while let Some(key) = self.reopen_some(broker, last).await {
            last = Some(key);
        }
    }

    /// Tries the next few behind a partition. Returns the last of them.
    async fn reopen_some(&self, broker: &Arc<Broker>, after: Option<Key>) -> Option<Key> {
        let _turn = self.changing.lock().await;
        let openings: Vec<_> = {
            let missing = self.missing();
            let next =
                missing.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
            let later =
                next.map(|(_, missing)| missing).filter(|(_, retry)| *retry == Retry::Later);
            let image = broker.image.load();
            let config = |opening: &Opening| {
                // It may have changed since.
                let topic = opening.name.topic.as_str();
                Arc::new(topic_config::resolve(&broker.config, &image, topic))
            };
            later
                .take(REOPENED_AT_ONCE_MAX)
                .map(|(opening, _)| Opening { config: config(opening), ..opening.clone() })
                .collect()
        };
        let last = openings.last().map(|opening| (opening.topic_id, opening.name.partition))?;
        let mut held = BTreeMap::clone(&self.held.load());
        self.open_all(broker, openings, &mut held).await;
        self.held.store(Arc::new(held));
        let (nothing, image) = (ClusterImage::default(), broker.image.load_full());
        self.assign(broker, &image, &nothing.delta(&image));
        broker.groups.follow(broker, &self.all());
        Some(last)
    }

    fn is_tried_later(&self, key: &Key) -> bool {
        self.missing().get(key).is_some_and(|(_, retry)| *retry == Retry::Later)
    }

    fn cannot_be_opened(&self, key: &Key) -> bool {
        self.missing().get(key).is_some_and(|(_, retry)| *retry == Retry::Never)
    }

    fn missing(&self) -> MutexGuard<'_, BTreeMap<Key, (Opening, Retry)>> {
        self.missing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Hands out what the controller decided: first who is in service, then the roles, then whom
    /// to follow.
    fn assign(&self, broker: &Arc<Broker>, image: &ClusterImage, delta: &Delta) {
        let (own, held) = (broker.id(), self.held.load());
        let configs = ChangedConfigs::new(broker, image, delta);
        let active = Arc::new(active_brokers(image));
        if !delta.brokers.is_empty() {
            for partition in held.values().filter(|held| held.brokers_changed(&active)) {
                self.replication.isr.look_at(partition);
            }
        }
        let mut following = Vec::new();
        for (id, topic) in &delta.topics {
            for (index, change) in &topic.partitions {
                let Some(partition) = held.get(&(*id, *index)) else {
                    let noted = change.newer.directory(own);
                    // Of a directory that has failed the controller hears otherwise.
                    let has_failed = noted.is_some_and(|at| broker.log_dirs.has_lost(at));
                    if self.cannot_be_opened(&(*id, *index)) && !has_failed {
                        self.directory_assignments.cannot_open((*id, *index), noted);
                    }
                    continue;
                };
                if change.newer.replicas.contains(&own) {
                    self.tell_place(partition, change.newer.directory(own));
                    let config = configs.of(partition);
                    if partition.assign(&assignment(&change.newer), config.as_ref(), &active) {
                        self.replication.isr.look_at(partition);
                    }
                    let leader = change.newer.leader.filter(|leader| *leader != own);
                    let epoch = change.newer.leader_epoch;
                    let followed = leader.map(|leader| Leadership { leader, epoch });
                    following.push((Arc::clone(partition), followed));
                }
            }
        }
        self.replication.follow(broker, following);
    }

    fn configure(&self, broker: &Broker, image: &ClusterImage, delta: &Delta) {
        if delta.configs.is_empty() {
            return;
        }
        let configs = ChangedConfigs::new(broker, image, delta);
        for partition in self.held.load().values() {
            if let Some(config) = configs.of(partition) {
                partition.configure(Arc::new(config));
            }
        }
    }
}

/// Which topics' configurations are others than before.
struct ChangedConfigs<'a> {
    broker: &'a Broker,
    image: &'a ClusterImage,
    delta: &'a Delta,
    everywhere: bool,
}

impl<'a> ChangedConfigs<'a> {
    fn new(broker: &'a Broker, image: &'a ClusterImage, delta: &'a Delta) -> Self {
        let concerns_all = |resource| concerns_all_topics(resource, broker.id());
        let everywhere = delta.configs.keys().any(concerns_all);
        Self { broker, image, delta, everywhere }
    }

    /// The configuration of a partition's topic, if it may have changed.
    fn of(&self, partition: &Partition) -> Option<TopicConfig> {
        let topic = partition.topic().as_str();
        let has_changed =
            self.everywhere || self.delta.configs.contains_key(&ConfigResource::topic(topic));
        has_changed.then(|| topic_config::resolve(&self.broker.config, self.image, topic))
    }
}

fn concerns_all_topics(resource: &ConfigResource, own: BrokerId) -> bool {
    resource.kind == ResourceType::Broker
        && (*resource == ConfigResource::every_broker() || *resource == ConfigResource::broker(own))
}

/// The brokers that may be in sync.
fn active_brokers(image: &ClusterImage) -> ActiveBrokers {
    let active = image.brokers().iter().filter(|broker| broker.is_active());
    active.map(|broker| (broker.id, broker.epoch)).collect()
}

fn assignment(decided: &Decided) -> Assignment {
    Assignment {
        partition_epoch: decided.partition_epoch,
        leader_epoch: decided.leader_epoch,
        leader: decided.leader.unwrap_or(BrokerId(-1)),
        replicas: decided.replicas.clone(),
        isr: decided.isr.clone(),
        is_recovering: decided.leader_recovery_state == LeaderRecoveryState::Recovering,
    }
}
