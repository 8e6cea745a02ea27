//! An admin workload that creates, alters and deletes topics, and tracks which changes were
//! acknowledged.
//!
//! With several brokers, each request is sent once, and a forwarded request may arrive after the
//! next change. The workload therefore changes each configuration key only once there.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Cluster, NewTopic,
    admin::{ConfigChange, ConfigResource},
    metadata_cache::Topic,
};
use protocol::{
    ErrorCode, TopicId, TopicName,
    api::describe_configs::{DescribeConfigsResourceResult, SOURCE_TOPIC},
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::StopSignal;
use crate::{
    entity::{self, Rng, task_rng},
    world::World,
};

/// The start of the topics' names.
pub(crate) const PREFIX: &str = "side-";

/// The time limit for finishing once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(150);

/// The configuration keys to change: durations that accept any value and affect no check.
const KEYS: [&str; 5] =
    ["retention.ms", "segment.ms", "flush.ms", "delete.retention.ms", "file.delete.delay.ms"];

/// The expected state of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TopicState {
    /// Its creation was not acknowledged, so it may exist.
    MayExist,
    /// Its creation was acknowledged.
    Exists(ExpectedTopic),
    /// Its deletion was not acknowledged, so it may exist.
    MayBeDeleted,
    /// Its deletion was acknowledged. Holds the topic id if it was ever fetched.
    Deleted(Option<TopicId>),
}

/// The expected properties of an existing topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedTopic {
    /// The first topic id that was fetched, if any.
    pub(crate) id: Option<TopicId>,
    /// The number of partitions.
    pub(crate) partitions: PossibleValues<usize>,
    /// The configuration overrides that the workload has changed.
    pub(crate) configs: BTreeMap<&'static str, PossibleValues<Option<String>>>,
}

/// The possible values of a setting after a series of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PossibleValues<T> {
    /// The last acknowledged value.
    acked: T,
    /// Values of unacknowledged changes, which may have taken effect or may still do so.
    unacked: Vec<T>,
}

impl<T: PartialEq> PossibleValues<T> {
    fn new(acked: T) -> Self {
        Self { acked, unacked: Vec::new() }
    }

    fn change(&mut self, to: T, is_acked: bool) {
        if is_acked {
            self.acked = to;
        } else {
            self.unacked.push(to);
        }
    }

    /// Whether `value` is a possible current value.
    pub(crate) fn may_be(&self, value: &T) -> bool {
        self.acked == *value || self.unacked.contains(value)
    }
}

/// The expected state of every topic that the workload tried to create. Names are never reused.
pub(crate) type TopicStates = BTreeMap<TopicName, TopicState>;

/// The running workload.
#[derive(Debug)]
pub(crate) struct TopicAdminWorkload(JoinHandle<Result<TopicStates>>);

impl TopicAdminWorkload {
    /// Starts the workload, which runs until `stop` is signalled.
    #[must_use]
    pub(crate) fn start(world: &World, stop: &StopSignal) -> Self {
        Self(entity::spawn_as("topic admin", run(world.clone(), stop.clone())))
    }

    /// Waits for the workload to end after the stop signal.
    ///
    /// # Errors
    /// The workload does not end in time, or a read contradicted an acknowledged change.
    pub(crate) async fn finish(self) -> Result<TopicStates> {
        let ended = timeout(SETTLE_TIME_MAX, self.0);
        ended
            .await
            .context("timed out waiting for the topic admin workload")?
            .context("cancelled")?
    }
}

/// The actual state of a topic.
#[derive(Debug)]
pub(crate) struct DescribedTopic {
    /// The topic's id and partitions.
    pub(crate) topic: Arc<Topic>,
    /// The topic's configuration overrides.
    pub(crate) configs: BTreeMap<String, String>,
}

/// Describes all topics.
///
/// # Errors
/// A request fails.
pub(crate) async fn describe_all(cluster: &Cluster) -> Result<BTreeMap<TopicName, DescribedTopic>> {
    let admin = Admin::new(cluster.clone());
    let mut all = BTreeMap::new();
    for topic in admin.list_topics().await.context("listing topics")? {
        let name = topic.name.clone();
        let configs = admin.describe_configs(&ConfigResource::Topic(name.clone())).await;
        let configs =
            configs.with_context(|| format!("describing the configuration of topic {name}"))?;
        all.insert(name, DescribedTopic { topic, configs: overrides(configs) });
    }
    Ok(all)
}

/// An admin client for topics that no other workload uses.
struct Administrator {
    admin: Admin,
    /// Whether there is only one broker, so that a read must reflect every acknowledged change.
    is_single_broker: bool,
}

async fn run(world: World, stop: StopSignal) -> Result<TopicStates> {
    let is_single_broker = world.brokers().count() == 1;
    let cluster = if is_single_broker {
        world.client().await?
    } else {
        world.client_without_retries().await?
    };
    let administrator = Administrator { admin: Admin::new(cluster), is_single_broker };
    let mut topic_states = TopicStates::new();
    while !stop.is_stopped() {
        let existing = topic_states.iter().filter_map(|(name, state)| match state {
            TopicState::Exists(expected) => Some((name.clone(), expected.clone())),
            _ => None,
        });
        let existing: Vec<(TopicName, ExpectedTopic)> = existing.collect();
        let (name, state) = if existing.is_empty() || task_rng().gen_bool(0.4) {
            let name = TopicName::from(format!("{PREFIX}{}", topic_states.len()).as_str());
            let state = administrator.create(&name).await?;
            (name, state)
        } else {
            let (name, expected) = existing[task_rng().gen_range(0..existing.len())].clone();
            let state = match task_rng().gen_range(0..5) {
                0 | 1 => administrator.delete(&name, expected.id).await,
                2 => TopicState::Exists(administrator.add_partition(&name, expected).await?),
                _ => TopicState::Exists(administrator.configure(&name, expected).await?),
            };
            (name, state)
        };
        world.trace.note(format_args!("topic {name}: {state:?}"));
        topic_states.insert(name, state);
        sleep(Duration::from_millis(task_rng().gen_range(50..800))).await;
    }
    Ok(topic_states)
}

impl Administrator {
    async fn create(&self, name: &TopicName) -> Result<TopicState> {
        let partitions = task_rng().gen_range(1..4_usize);
        let topic = NewTopic::new(name.clone()).partitions(i32::try_from(partitions).ok());
        let results = self.admin.create_topics(&[topic], false).await;
        match results.map(|mut results| results.remove(name)) {
            Ok(Some(Ok(()))) => {}
            // No other client creates this topic, so an earlier attempt succeeded.
            Ok(Some(Err(error))) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
            _ => return Ok(TopicState::MayExist),
        }
        let mut expected = ExpectedTopic {
            id: None,
            partitions: PossibleValues::new(partitions),
            configs: BTreeMap::new(),
        };
        match self.admin.describe_topic(name).await {
            Ok(topic) => expected.id = topic.id,
            Err(error)
                if self.is_single_broker
                    && error.code() == Some(ErrorCode::UnknownTopicOrPartition) =>
            {
                anyhow::bail!("topic {name} is unknown right after its creation")
            }
            Err(_) => {}
        }
        Ok(TopicState::Exists(expected))
    }

    /// Requests one partition more than the highest possible current count.
    async fn add_partition(
        &self,
        name: &TopicName,
        mut expected: ExpectedTopic,
    ) -> Result<ExpectedTopic> {
        let counts = &expected.partitions;
        let most = counts.unacked.iter().copied().chain([counts.acked]).max();
        let wanted = most.expect("the chain includes the acknowledged count") + 1;
        let counts = BTreeMap::from([(name.clone(), i32::try_from(wanted)?)]);
        let results = self.admin.create_partitions(&counts, false).await;
        let is_done = match results.map(|mut results| results.remove(name)) {
            Ok(Some(Ok(()))) => true,
            // The topic already has that many, so an earlier attempt succeeded.
            Ok(Some(Err(error))) => error.code() == Some(ErrorCode::InvalidPartitions),
            _ => false,
        };
        expected.partitions.change(wanted, is_done);
        if is_done
            && self.is_single_broker
            && let Ok(topic) = self.admin.describe_topic(name).await
        {
            let count = topic.partitions.len();
            ensure!(count == wanted, "topic {name} has {count} partitions, expected {wanted}");
        }
        Ok(expected)
    }

    /// Sets or deletes a configuration key.
    async fn configure(
        &self,
        name: &TopicName,
        mut expected: ExpectedTopic,
    ) -> Result<ExpectedTopic> {
        let key = KEYS[task_rng().gen_range(0..KEYS.len())];
        if !self.is_single_broker && expected.configs.contains_key(key) {
            return Ok(expected);
        }
        let hours = task_rng().gen_range(1..1_000_u64);
        let wanted = task_rng().gen_bool(0.8).then(|| (hours * 3_600_000).to_string());
        let change = match &wanted {
            Some(value) => ConfigChange::set(key, value),
            None => ConfigChange::delete(key),
        };
        let resource = ConfigResource::Topic(name.clone());
        let changes = BTreeMap::from([(resource.clone(), vec![change])]);
        let results = self.admin.incremental_alter_configs(&changes, false).await;
        let is_done = results.is_ok_and(|results| results[&resource].is_ok());
        let config = expected.configs.entry(key).or_insert_with(|| PossibleValues::new(None));
        config.change(wanted.clone(), is_done);
        if is_done
            && self.is_single_broker
            && let Ok(configs) = self.admin.describe_configs(&resource).await
        {
            let now = overrides(configs).remove(key);
            ensure!(config.may_be(&now), "topic {name} has {key}={now:?}, expected {wanted:?}");
        }
        Ok(expected)
    }

    async fn delete(&self, name: &TopicName, id: Option<TopicId>) -> TopicState {
        let id = match id {
            Some(id) => Some(id),
            None => self.admin.describe_topic(name).await.ok().and_then(|topic| topic.id),
        };
        let results = self.admin.delete_topics(std::slice::from_ref(name)).await;
        match results.map(|mut results| results.remove(name)) {
            Ok(Some(Ok(()))) => TopicState::Deleted(id),
            // The topic existed, so an earlier attempt deleted it.
            Ok(Some(Err(error))) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                TopicState::Deleted(id)
            }
            _ => TopicState::MayBeDeleted,
        }
    }
}

/// Keeps the topic-level overrides of a DescribeConfigs result.
fn overrides(configs: Vec<DescribeConfigsResourceResult>) -> BTreeMap<String, String> {
    let overrides = configs.into_iter().filter(|config| config.config_source == SOURCE_TOPIC);
    overrides.filter_map(|config| Some((config.name, config.value?))).collect()
}
