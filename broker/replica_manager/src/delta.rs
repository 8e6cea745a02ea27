//! Applies a metadata delta to the replicas: opens and removes logs, makes replicas leaders or
//! followers, and updates their configuration.
//!
//! The caller runs one `apply_delta`, retry or `finish_pending_opens` at a time.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

use base::{
    config::{BrokerConfig, topic_config},
    runtime::{blocking, log::info},
};
use futures_util::future::BoxFuture;
use metadata::{ClusterImage, ConfigResource, Delta, ResourceType, config::TopicConfig};
use protocol::{BrokerId, DirectoryId, TopicId, TopicPartition, bug, limit, variation::Limit};
use replica::ActiveBrokers;

use super::{
    Key, ReplicaManager, assignment_log,
    log_dirs::{Assignments, OpenAttempt, OpenRequest, Retry},
    partition::Partition,
    partitions::MissingLog,
    replica_fetcher::{FetchAssignment, LeaderAndEpoch},
};

/// The most logs that one call of `retry_failed_opens` opens.
const OPEN_RETRIES_PER_CALL_MAX: Limit = limit!(8, 1..=2);

impl ReplicaManager {
    /// Updates the replicas from the published image to `newer`. Returns the delta between the two.
    pub fn apply_delta<'a>(&'a self, newer: &'a Arc<ClusterImage>) -> BoxFuture<'a, Delta> {
        Box::pin(async move {
            self.log_dirs.set_image(newer);

            // The first image reveals the replicas and topics that were removed or renamed while this
            // broker was down.
            let is_first_image = self.cluster.metadata.index() < 0;
            if is_first_image {
                self.log_dirs.remove_logs_at_startup(newer).await;
            }

            let delta = self.cluster.metadata.image().delta(newer);

            // The map is copied only if it changes.
            let mut hosted = self.partitions.hosted.load_full();
            self.remove_partitions(newer, &delta, &mut hosted).await;
            self.open_partitions(newer, &delta, &mut hosted).await;
            self.partitions.hosted.store(hosted);
            blocking::preemption_point().await;

            self.apply_assignments(newer, &delta);
            blocking::preemption_point().await;

            assignment_log::log_changes(self.cluster.node_id, &delta);
            self.apply_configs(newer, &delta);
            delta
        })
    }

    /// Removes the replicas of deleted topics, and those that a reassignment removed from this
    /// broker.
    async fn remove_partitions(
        &self,
        image: &Arc<ClusterImage>,
        delta: &Delta,
        hosted: &mut Arc<BTreeMap<Key, Arc<Partition>>>,
    ) {
        let mut keys = self.resign_removed_replicas(image, delta, hosted);
        for topic in delta.removed_topics.values() {
            keys.extend(topic.partitions().map(|(index, _)| (topic.id, index)));
        }

        let assignments = Assignments { image, broker: self.cluster.node_id };
        let mut removed = Vec::new();
        let mut unopened = Vec::new();
        for key in keys {
            removed.extend(Arc::make_mut(hosted).remove(&key));
            self.fetchers.remove_partition(key);

            // A log that failed to open may still have files.
            let missing = self.partitions.missing().remove(&key);
            if let Some(MissingLog { request: OpenRequest { name, topic_id, .. }, .. }) = missing {
                self.log_dirs.set_leaving(
                    &name,
                    topic_id,
                    &assignments.drop_reason(&name, topic_id),
                );
                unopened.push(name);
            }
        }

        if !removed.is_empty() {
            // Unpublish the partitions first, so that no request finds one that is being removed.
            self.partitions.hosted.store(Arc::clone(hosted));
        }
        self.log_dirs.remove_unassigned_logs(image, unopened).await;
        self.remove_open_logs(image, removed).await;
    }

    async fn remove_open_logs(&self, image: &ClusterImage, partitions: Vec<Arc<Partition>>) {
        let assignments = Assignments { image, broker: self.cluster.node_id };
        let with_reason = |partition: Arc<Partition>| {
            let (topic_id, _) = partition.key();
            let reason = assignments.drop_reason(partition.name(), topic_id);
            (partition, reason)
        };
        let partitions = partitions.into_iter().map(with_reason).collect();
        self.log_dirs.remove_open_logs(partitions).await;
    }

    /// Finds the replicas that a reassignment removed from this broker, and ends their leaderships.
    /// Their waiting requests then fail with NOT_LEADER_OR_FOLLOWER, and not with the
    /// UNKNOWN_TOPIC_OR_PARTITION of a deleted topic.
    fn resign_removed_replicas(
        &self,
        image: &ClusterImage,
        delta: &Delta,
        hosted: &BTreeMap<Key, Arc<Partition>>,
    ) -> Vec<Key> {
        let active = LazyCell::new(|| Arc::new(active_brokers(image)));
        let mut keys = Vec::new();
        for (key, newer) in delta.removed_replicas(self.cluster.node_id) {
            if let Some(partition) = hosted.get(&key) {
                partition.assign(newer, None, &active);
            }
            if !bug!(RemovedReplicaKeepsLog) {
                keys.push(key);
            }
        }
        keys
    }

    /// Opens or creates the logs of the replicas that the delta assigns to this broker, and adds
    /// them to `hosted`.
    async fn open_partitions(
        &self,
        image: &Arc<ClusterImage>,
        delta: &Delta,
        hosted: &mut Arc<BTreeMap<Key, Arc<Partition>>>,
    ) {
        let node_id = self.cluster.node_id;
        let is_first_image = self.cluster.metadata.index() < 0;

        let mut requests = Vec::new();
        for (id, topic) in &delta.topics {
            // A log whose open is pending or will be retried is not opened here again.
            let missing = topic.partitions.iter().filter(|(index, partition)| {
                let key = (*id, **index);
                partition.newer.replicas.contains(&node_id)
                    && !hosted.contains_key(&key)
                    && !self.partitions.is_open_retriable(&key)
            });
            let mut missing = missing.peekable();
            if missing.peek().is_none() {
                continue;
            }

            let name = &topic.topic.name;
            let config = Arc::new(topic_config::resolve(&self.config, image, name.as_str()));
            for (index, partition) in missing {
                let name = TopicPartition { topic: name.clone(), partition: *index };
                let assigned_dir = partition.newer.directory(node_id);
                let has_dir_failed = assigned_dir.is_some_and(|dir| self.log_dirs.is_failed(dir));
                let is_unavailable = (has_dir_failed && !self.log_dirs.has_log(&name))
                    || self.log_dirs.awaits_left_out_dir(&name, &partition.newer);

                let request = OpenRequest {
                    name,
                    topic_id: *id,
                    config: Arc::clone(&config),
                    // The controller counts on an ELR member's records, so a missing log is a loss.
                    is_expected: is_first_image && partition.newer.elr.contains(&node_id),
                    has_peers: partition.newer.replicas.len() > 1,
                    recovery: storage::RecoveryConfig {
                        is_protected: true,
                        leader_epoch: Some(partition.newer.leader_epoch),
                    },
                };
                if is_unavailable {
                    // The log returns with its directory. In another directory it would restart
                    // empty.
                    let missing = MissingLog { request, retry: Retry::Never, was_retried: false };
                    self.partitions.missing().insert((*id, *index), missing);
                } else {
                    requests.push(request);
                }
            }
        }

        if !requests.is_empty() {
            self.open_all(requests, Arc::make_mut(hosted)).await;
        }
    }

    async fn open_all(
        &self,
        requests: Vec<OpenRequest>,
        hosted: &mut BTreeMap<Key, Arc<Partition>>,
    ) {
        let opened = self.log_dirs.open_all(requests).await;
        self.host(opened, hosted);
    }

    /// Adds the opened logs to `hosted`, and records the others as missing.
    fn host(&self, opened: Vec<OpenAttempt>, hosted: &mut BTreeMap<Key, Arc<Partition>>) {
        let count = opened.len();
        for OpenAttempt { request, result } in opened {
            let key = (request.topic_id, request.name.partition);
            match result {
                Ok(partition) => {
                    self.partitions.missing().remove(&key);
                    hosted.insert(key, partition);
                }
                Err(retry) => {
                    let mut missing = self.partitions.missing();
                    let was_retried = missing.contains_key(&key);
                    missing.insert(key, MissingLog { request, retry, was_retried });
                }
            }
        }

        info!(count, missing = self.partitions.missing().len(), "partitions opened");
    }

    /// Reports the replicas that went offline in a healthy log directory, so that the controller
    /// elects other leaders.
    pub fn report_failed_replicas(&self) {
        let image = self.cluster.metadata.image();
        let changed = self.log_dirs.signals.partitions_to_check();
        let failed = changed
            .iter()
            .filter(|partition| partition.is_offline_in_healthy_dir() && partition.is_in_use());

        for partition in failed {
            let (id, index) = partition.key();
            let registration = image.topics().by_id(id).and_then(|topic| topic.partition(index));
            if let Some(registration) = registration {
                let assigned_dir = registration.directory(self.cluster.node_id);
                self.report_directory(partition, assigned_dir);
            }
        }
    }

    /// Reports a replica's log directory to the controller, or that the replica is lost (KIP-858).
    fn report_directory(&self, partition: &Partition, assigned_dir: Option<DirectoryId>) {
        if partition.is_offline_in_healthy_dir() {
            self.directory_assignments.report_lost(partition.key(), assigned_dir);
        } else {
            self.directory_assignments.maybe_report(partition, assigned_dir);
        }
    }

    /// Retries the removal of logs, which may have failed on a full disk.
    pub fn retry_failed_deletions(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Without an image, every log would count as unassigned.
            let hosted = self.partitions.hosted.load_full();
            if self.cluster.metadata.index() < 0 || self.log_dirs.log_count() == hosted.len() {
                return;
            }

            let open: BTreeSet<_> = hosted.values().map(|partition| partition.name()).collect();
            let mut closed = self.log_dirs.log_names();
            closed.retain(|name| !open.contains(name));

            let image = self.cluster.metadata.owned_image();
            self.log_dirs.remove_unassigned_logs(&image, closed).await;
        })
    }

    /// Retries opening the next few logs after `after` whose failure may be temporary. Returns the
    /// last one tried. The number is limited because recovery can take long, and metadata updates
    /// wait for this call.
    pub fn retry_failed_opens(&self, after: Option<Key>) -> BoxFuture<'_, Option<Key>> {
        Box::pin(async move {
            let requests: Vec<_> = {
                let missing = self.partitions.missing();
                let start = after.map_or(Bound::Unbounded, Bound::Excluded);
                let next = missing.range((start, Bound::Unbounded));
                let retriable = next
                    .map(|(_, missing)| missing)
                    .filter(|missing| missing.retry == Retry::Later);

                let image = self.cluster.metadata.image();
                let config = |request: &OpenRequest| {
                    // The configuration may have changed since the first attempt.
                    let topic = request.name.topic.as_str();
                    Arc::new(topic_config::resolve(&self.config, &image, topic))
                };
                retriable
                    .take(OPEN_RETRIES_PER_CALL_MAX.get())
                    .map(|MissingLog { request, .. }| OpenRequest {
                        config: config(request),
                        ..request.clone()
                    })
                    .collect()
            };
            let last = requests.last().map(|request| (request.topic_id, request.name.partition))?;

            let mut hosted = BTreeMap::clone(&self.partitions.hosted.load());
            self.open_all(requests, &mut hosted).await;
            self.publish_late(hosted);
            Some(last)
        })
    }

    /// Hosts the logs that a stalled directory has opened meanwhile, and removes those that the
    /// metadata has removed since. Returns whether it hosted any.
    pub fn finish_pending_opens(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let is_awaited = |OpenAttempt { request, .. }: &OpenAttempt| {
                self.partitions.pending_dir(&(request.topic_id, request.name.partition)).is_some()
            };
            let (opened, removed): (Vec<_>, Vec<_>) =
                self.log_dirs.finished_opens().await.into_iter().partition(is_awaited);

            let removed = removed.into_iter().filter_map(|attempt| attempt.result.ok()).collect();
            let image = self.cluster.metadata.owned_image();
            self.remove_open_logs(&image, removed).await;
            if opened.is_empty() {
                return false;
            }

            let mut hosted = BTreeMap::clone(&self.partitions.hosted.load());
            for partition in opened.iter().flat_map(|attempt| &attempt.result) {
                // The configuration may have changed since the open began.
                let config =
                    topic_config::resolve(&self.config, &image, partition.topic().as_str());
                partition.configure(Arc::new(config));
            }

            self.host(opened, &mut hosted);
            self.publish_late(hosted);
            true
        })
    }

    /// Publishes partitions that were opened after their metadata was applied.
    fn publish_late(&self, hosted: BTreeMap<Key, Arc<Partition>>) {
        self.partitions.hosted.store(Arc::new(hosted));

        // These partitions have missed their deltas, so the whole image is applied again.
        let empty = ClusterImage::default();
        let image = self.cluster.metadata.owned_image();
        self.apply_assignments(&image, &empty.delta(&image));
    }

    /// Applies the controller's decisions, in order: the active brokers, each replica's role, and
    /// the fetcher assignments.
    fn apply_assignments(&self, image: &ClusterImage, delta: &Delta) {
        let node_id = self.cluster.node_id;
        let hosted = self.partitions.hosted.load();
        self.throttles.update(image, delta);
        let mut configs = ChangedConfigs::new(&self.config, image, delta);
        let active = Arc::new(active_brokers(image));

        // A follower may have caught up before this broker learned that it was unfenced.
        if !delta.brokers.is_empty() {
            for (key, partition) in hosted.iter() {
                partition.set_slow_replicas(slow_replicas(image, *key));
                let is_isr_change_due = partition.brokers_changed(&active);
                if is_isr_change_due {
                    self.alter_partition.schedule_isr_check(partition);
                }
            }
        }

        let mut following = Vec::new();
        for (id, topic) in &delta.topics {
            for (index, change) in &topic.partitions {
                let key = (*id, *index);
                let newer = &change.newer;
                let Some(partition) = hosted.get(&key) else {
                    self.report_unopened_replica(image, key, newer);
                    continue;
                };
                if !newer.replicas.contains(&node_id) {
                    continue;
                }

                // The first election waits for the bucket only if the replica has a store by then.
                self.attach_remote_log(partition);
                let config = configs.get(partition);
                partition.set_slow_replicas(slow_replicas(image, key));
                let is_isr_change_due = partition.assign(newer, config.as_deref(), &active);
                if is_isr_change_due {
                    self.alter_partition.schedule_isr_check(partition);
                }
                self.attach_remote_log(partition);
                self.report_directory(partition, newer.directory(node_id));

                // A replica with an unreported loss takes its role only later, which an idle
                // fetcher would not notice. It gets no fetcher until then.
                let leader = newer
                    .leader
                    .filter(|leader| *leader != node_id && !partition.has_unreported_loss());
                let epoch = newer.leader_epoch;
                let followed = leader.map(|leader| LeaderAndEpoch { leader, epoch });
                following.push(FetchAssignment { partition: Arc::clone(partition), followed });
            }
        }

        self.fetchers.update_partitions(following, image, delta);
    }

    /// Reports a replica to the controller if the open of its log has failed permanently, hangs, or
    /// keeps failing on the leader.
    fn report_unopened_replica(
        &self,
        image: &ClusterImage,
        key: Key,
        registration: &metadata::Partition,
    ) {
        let node_id = self.cluster.node_id;
        let assigned_dir = registration.directory(node_id);

        // A failed directory is reported in the broker heartbeat instead.
        let has_dir_failed = assigned_dir
            .is_some_and(|dir| self.log_dirs.is_failed(dir) || self.log_dirs.is_left_out(dir));

        // A follower leaves the ISR by its lag. A leader without a successor stays: if all replicas
        // returned with new logs, none would count as complete.
        let must_hand_over = registration.leader == Some(node_id)
            && self.partitions.does_open_keep_failing(&key)
            && image.has_successor(registration);
        let is_lost = must_hand_over || self.partitions.has_open_failed_permanently(&key);

        if is_lost && !has_dir_failed {
            self.directory_assignments.report_lost(key, assigned_dir);
        } else if let Some(dir) = self.partitions.pending_dir(&key) {
            // The controller has to know that the replica is on the directory that hangs.
            self.directory_assignments.report(key, dir, assigned_dir);
        }
    }

    /// Reconfigures the hosted partitions whose topic configuration the delta may have changed.
    fn apply_configs(&self, image: &ClusterImage, delta: &Delta) {
        let mut configs = ChangedConfigs::new(&self.config, image, delta);
        let affects_no_topic = delta.configs.is_empty()
            && delta.features.is_none()
            && delta.remote_logs.is_empty()
            && delta.mirror_topics.is_empty()
            && configs.dead_letter_topics.is_empty();
        if affects_no_topic {
            return;
        }

        let active = Arc::new(active_brokers(image));
        let partitions: Vec<_> = match configs.candidate_topics() {
            Some(topics) => {
                topics.into_iter().flat_map(|id| self.partitions.of_topic_id(id)).collect()
            }
            None => self.partitions.all(),
        };
        for partition in &partitions {
            let Some(config) = configs.get(partition) else { continue };
            partition.configure(config);

            // `min.insync.replicas` decides whether the ISR needs a damaged replica.
            let is_isr_change_due = partition.brokers_changed(&active);
            if is_isr_change_due {
                self.alter_partition.schedule_isr_check(partition);
            }
            self.attach_remote_log(partition);
        }
    }

    fn attach_remote_log(&self, partition: &Arc<Partition>) {
        if let Some(remote_logs) = &self.remote_logs {
            remote_logs.attach(partition);
        }
    }
}

/// Finds the topics whose configuration a delta may have changed.
struct ChangedConfigs<'a> {
    config: &'a BrokerConfig,
    image: &'a ClusterImage,
    delta: &'a Delta,
    all_topics: bool,
    /// Those whose source was configured, created or deleted. Their retention depends on it.
    dead_letter_topics: BTreeSet<TopicId>,
    /// The result for the last topic, which its further partitions share.
    last: Option<ResolvedTopic>,
}

/// A result of [`ChangedConfigs::get`].
struct ResolvedTopic {
    topic_id: TopicId,
    /// `None` if the delta has not changed the configuration.
    config: Option<Arc<TopicConfig>>,
}

impl<'a> ChangedConfigs<'a> {
    fn new(config: &'a BrokerConfig, image: &'a ClusterImage, delta: &'a Delta) -> Self {
        let affects_all = |resource| affects_all_topics(resource, config.node_id);
        let all_topics = delta.configs.keys().any(affects_all) || delta.features.is_some();

        let created = delta
            .topics
            .values()
            .filter(|topic| topic.partitions.values().any(|partition| partition.older.is_none()));
        let sources = created.map(|new| &new.topic).chain(delta.removed_topics.values());
        let names = sources.map(|topic| topic.name.as_str()).chain(configured_topics(delta));
        let dead_letter_topics =
            names.filter_map(|name| Some(image.dead_letter_topic(name)?.id)).collect();

        Self { config, image, delta, all_topics, dead_letter_topics, last: None }
    }

    /// The only topics for which [`Self::get`] can return a configuration; `None` if it can for all.
    fn candidate_topics(&self) -> Option<BTreeSet<TopicId>> {
        if self.all_topics {
            return None;
        }

        let Delta { remote_logs, mirror_topics, .. } = self.delta;
        let configured = configured_topics(self.delta)
            .filter_map(|name| Some(self.image.topics().get(name)?.id));
        let others = remote_logs.iter().chain(mirror_topics).chain(&self.dead_letter_topics);
        Some(configured.chain(others.copied()).collect())
    }

    /// The configuration of a partition's topic, if it may have changed.
    fn get(&mut self, partition: &Partition) -> Option<Arc<TopicConfig>> {
        let (topic_id, _) = partition.key();
        if self.last.as_ref().is_none_or(|last| last.topic_id != topic_id) {
            let config = self.resolve(partition).map(Arc::new);
            self.last = Some(ResolvedTopic { topic_id, config });
        }
        self.last.as_ref()?.config.clone()
    }

    fn resolve(&self, partition: &Partition) -> Option<TopicConfig> {
        let topic = partition.topic().as_str();
        let (topic_id, _) = partition.key();
        let may_have_changed = self.all_topics
            || self.delta.remote_logs.contains(&topic_id)
            || self.delta.mirror_topics.contains(&topic_id)
            || self.dead_letter_topics.contains(&topic_id)
            || self.delta.configs.contains_key(&ConfigResource::topic(topic));
        if !may_have_changed {
            return None;
        }

        Some(topic_config::resolve(self.config, self.image, topic))
    }
}

/// The names of the topics whose overrides have changed.
fn configured_topics(delta: &Delta) -> impl Iterator<Item = &str> {
    let topics = delta.configs.keys().filter(|resource| resource.kind == ResourceType::Topic);
    topics.map(|resource| resource.name.as_str())
}

fn affects_all_topics(resource: &ConfigResource, node_id: BrokerId) -> bool {
    resource.kind == ResourceType::Broker
        && (*resource == ConfigResource::every_broker()
            || *resource == ConfigResource::broker(node_id))
}

/// The replicas of a partition that are in slow log directories.
fn slow_replicas(image: &ClusterImage, (topic_id, index): Key) -> Vec<BrokerId> {
    let listed = image.topics().by_id(topic_id).and_then(|topic| topic.partition(index));
    let Some(listed) = listed else { return Vec::new() };
    listed.replicas.iter().copied().filter(|id| image.is_in_slow_dir(listed, *id)).collect()
}

/// The brokers that are eligible for the ISR, with their broker epochs.
fn active_brokers(image: &ClusterImage) -> ActiveBrokers {
    let active = image.brokers().iter().filter(|broker| broker.is_active());
    active.map(|broker| (broker.id, broker.epoch)).collect()
}
