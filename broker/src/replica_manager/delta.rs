//! Applies a metadata delta to the replicas: opens and deletes logs, makes replicas leaders or
//! followers, and updates their configuration.
//!
//! The caller runs one `apply_delta` or `retry_failed_opens` at a time.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use metadata::{
    ClusterImage, ConfigResource, Delta, LeaderRecoveryState, Partition as Decided, ResourceType,
    config::TopicConfig,
};
use protocol::{BrokerId, DirectoryId, TopicPartition};
use replica::{ActiveBrokers, Assignment};
use tracing::info;

use super::{
    Key, ReplicaManager, assignment_log,
    log_dirs::{Opening, Retry},
    partition::Partition,
    replica_fetcher::Leadership,
};
use crate::{
    config::{BrokerConfig, topic_config},
    runtime::blocking,
};

/// The most logs that one call of `retry_failed_opens` opens.
const REOPENED_AT_ONCE_MAX: usize = 8;

impl ReplicaManager {
    /// Updates the replicas from the published image to `newer`. Returns the delta between the two.
    pub(crate) async fn apply_delta(&self, newer: &Arc<ClusterImage>) -> Delta {
        if self.cluster.metadata.index() < 0 {
            let (log_dirs, image) = (Arc::clone(&self.log_dirs), Arc::clone(newer));
            let strays = blocking::begin(move || log_dirs.set_strays_aside(&image));
            strays.await.expect("renaming stray logs does not panic");
        }
        let delta = self.cluster.metadata.image().delta(newer);
        let mut held = BTreeMap::clone(&self.partitions.held.load());
        self.remove(&delta, &mut held).await;
        self.open(newer, &delta, &mut held).await;
        self.partitions.held.store(Arc::new(held));
        self.assign(newer, &delta);
        assignment_log::log_changes(self.cluster.node_id, &delta);
        self.configure(newer, &delta);
        delta
    }

    async fn remove(&self, delta: &Delta, held: &mut BTreeMap<Key, Arc<Partition>>) {
        let (mut gone, mut unopened) = (Vec::new(), Vec::new());
        for topic in delta.removed_topics.values() {
            for (index, _) in topic.partitions() {
                gone.extend(held.remove(&(topic.id, index)));
                self.fetchers.unfollow((topic.id, index));
                let missing = self.partitions.missing().remove(&(topic.id, index));
                unopened.extend(missing.map(|(opening, _)| opening));
            }
        }
        self.log_dirs.delete_unopened(unopened).await;
        if gone.is_empty() {
            return;
        }
        // Unpublish the partitions first, so that no request finds one that is being deleted.
        self.partitions.held.store(Arc::new(held.clone()));
        self.log_dirs.delete_all(gone).await;
    }

    async fn open(
        &self,
        image: &Arc<ClusterImage>,
        delta: &Delta,
        held: &mut BTreeMap<Key, Arc<Partition>>,
    ) {
        let mut openings = Vec::new();
        for (id, topic) in &delta.topics {
            let name = &topic.topic.name;
            let missing = topic.partitions.iter().filter(|(index, partition)| {
                partition.newer.replicas.contains(&self.cluster.node_id)
                    && !held.contains_key(&(*id, **index))
                    && !self.partitions.is_tried_later(&(*id, **index))
            });
            let mut missing = missing.peekable();
            if missing.peek().is_none() {
                continue;
            }
            let config = Arc::new(topic_config::resolve(&self.config, image, name.as_str()));
            for (index, partition) in missing {
                let name = TopicPartition { topic: name.clone(), partition: *index };
                let noted = partition.newer.directory(self.cluster.node_id);
                let is_lost = noted.is_some_and(|id| self.log_dirs.has_lost(id));
                let is_out_of_reach = is_lost && !self.log_dirs.hold(&name);
                let opening = Opening { name, topic_id: *id, config: Arc::clone(&config) };
                if is_out_of_reach {
                    // The log returns with its directory. In another directory it would restart
                    // empty.
                    self.partitions.missing().insert((*id, *index), (opening, Retry::Never));
                } else {
                    openings.push(opening);
                }
            }
        }
        self.open_all(openings, held).await;
    }

    async fn open_all(&self, openings: Vec<Opening>, held: &mut BTreeMap<Key, Arc<Partition>>) {
        if openings.is_empty() {
            return;
        }
        let count = openings.len();
        for (opening, opened) in self.log_dirs.open_all(openings).await {
            let key = (opening.topic_id, opening.name.partition);
            match opened {
                Ok(partition) => {
                    self.partitions.missing().remove(&key);
                    held.insert(key, partition);
                }
                Err(retry) => {
                    self.partitions.missing().insert(key, (opening, retry));
                }
            }
        }
        info!(count, missing = self.partitions.missing().len(), "partitions opened");
    }

    /// Reports the replicas that went offline in a healthy log directory, so that the controller
    /// elects other leaders.
    pub(crate) fn give_up_failed(&self) {
        let image = self.cluster.metadata.image();
        for partition in self.partitions.held.load().values().filter(|held| held.has_failed_alone())
        {
            let (id, index) = partition.key();
            let decided = image.topics().by_id(id).and_then(|topic| topic.partition(index));
            if let Some(decided) = decided {
                self.tell_place(partition, decided.directory(self.cluster.node_id));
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

    /// Retries opening the next few logs after `after` whose failure may be temporary. Returns the
    /// last one tried. The number is limited because recovery can take long, and metadata updates
    /// wait for this call.
    pub(crate) async fn reopen_some(&self, after: Option<Key>) -> Option<Key> {
        let openings: Vec<_> = {
            let missing = self.partitions.missing();
            let next =
                missing.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
            let later =
                next.map(|(_, missing)| missing).filter(|(_, retry)| *retry == Retry::Later);
            let image = self.cluster.metadata.image();
            let config = |opening: &Opening| {
                // The configuration may have changed since the first attempt.
                let topic = opening.name.topic.as_str();
                Arc::new(topic_config::resolve(&self.config, &image, topic))
            };
            later
                .take(REOPENED_AT_ONCE_MAX)
                .map(|(opening, _)| Opening { config: config(opening), ..opening.clone() })
                .collect()
        };
        let last = openings.last().map(|opening| (opening.topic_id, opening.name.partition))?;
        let mut held = BTreeMap::clone(&self.partitions.held.load());
        self.open_all(openings, &mut held).await;
        self.partitions.held.store(Arc::new(held));
        let (nothing, image) = (ClusterImage::default(), self.cluster.metadata.owned_image());
        self.assign(&image, &nothing.delta(&image));
        Some(last)
    }

    /// Applies the controller's decisions, in order: the active brokers, each replica's role, and
    /// the fetcher assignments.
    fn assign(&self, image: &ClusterImage, delta: &Delta) {
        let (own, held) = (self.cluster.node_id, self.partitions.held.load());
        let configs = ChangedConfigs::new(&self.config, image, delta);
        let active = Arc::new(active_brokers(image));
        if !delta.brokers.is_empty() {
            for partition in held.values().filter(|held| held.brokers_changed(&active)) {
                self.alter_partition.look_at(partition);
            }
        }
        let mut following = Vec::new();
        for (id, topic) in &delta.topics {
            for (index, change) in &topic.partitions {
                let Some(partition) = held.get(&(*id, *index)) else {
                    let noted = change.newer.directory(own);
                    // A failed directory is reported in the broker heartbeat instead.
                    let has_failed = noted.is_some_and(|at| self.log_dirs.has_lost(at));
                    if self.partitions.cannot_be_opened(&(*id, *index)) && !has_failed {
                        self.directory_assignments.cannot_open((*id, *index), noted);
                    }
                    continue;
                };
                if change.newer.replicas.contains(&own) {
                    self.tell_place(partition, change.newer.directory(own));
                    let config = configs.of(partition);
                    if partition.assign(&assignment(&change.newer), config.as_ref(), &active) {
                        self.alter_partition.look_at(partition);
                    }
                    let leader = change.newer.leader.filter(|leader| *leader != own);
                    let epoch = change.newer.leader_epoch;
                    let followed = leader.map(|leader| Leadership { leader, epoch });
                    following.push((Arc::clone(partition), followed));
                }
            }
        }
        self.fetchers.follow(following);
    }

    fn configure(&self, image: &ClusterImage, delta: &Delta) {
        if delta.configs.is_empty() {
            return;
        }
        let configs = ChangedConfigs::new(&self.config, image, delta);
        for partition in self.partitions.held.load().values() {
            if let Some(config) = configs.of(partition) {
                partition.configure(Arc::new(config));
            }
        }
    }
}

/// Finds the topics whose configuration a delta may have changed.
struct ChangedConfigs<'a> {
    config: &'a BrokerConfig,
    image: &'a ClusterImage,
    delta: &'a Delta,
    everywhere: bool,
}

impl<'a> ChangedConfigs<'a> {
    fn new(config: &'a BrokerConfig, image: &'a ClusterImage, delta: &'a Delta) -> Self {
        let concerns_all = |resource| concerns_all_topics(resource, config.node_id);
        let everywhere = delta.configs.keys().any(concerns_all);
        Self { config, image, delta, everywhere }
    }

    /// The configuration of a partition's topic, if it may have changed.
    fn of(&self, partition: &Partition) -> Option<TopicConfig> {
        let topic = partition.topic().as_str();
        let has_changed =
            self.everywhere || self.delta.configs.contains_key(&ConfigResource::topic(topic));
        has_changed.then(|| topic_config::resolve(self.config, self.image, topic))
    }
}

fn concerns_all_topics(resource: &ConfigResource, own: BrokerId) -> bool {
    resource.kind == ResourceType::Broker
        && (*resource == ConfigResource::every_broker() || *resource == ConfigResource::broker(own))
}

/// The brokers that are eligible for the ISR, with their broker epochs.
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
