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
use madsim::rand::{Rng, thread_rng};
use protocol::{
    ErrorCode, TopicId, TopicName,
    api::describe_configs::{DescribeConfigsResourceResult, SOURCE_TOPIC},
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::Curtain;
use crate::world::World;

/// The time limit for finishing once faults have ended.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(150);

/// The configuration keys to change: durations that accept any value and affect no check.
const KEYS: [&str; 5] =
    ["retention.ms", "segment.ms", "flush.ms", "delete.retention.ms", "file.delete.delay.ms"];

/// The expected state of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Its creation was not acknowledged, so it may exist.
    MayExist,
    /// Its creation was acknowledged.
    Exists(Known),
    /// Its deletion was not acknowledged, so it may exist.
    MayBeDeleted,
    /// Its deletion was acknowledged. Holds the topic id if it was ever fetched.
    Deleted(Option<TopicId>),
}

/// The expected properties of an existing topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// The first topic id that was fetched, if any.
    pub id: Option<TopicId>,
    /// The number of partitions.
    pub partitions: Changed<usize>,
    /// The configuration overrides that the workload has changed.
    pub configs: BTreeMap<&'static str, Changed<Option<String>>>,
}

/// The possible values of a setting after a series of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed<T> {
    /// The last acknowledged value.
    promised: T,
    /// Values of unacknowledged changes, which may have taken effect or may still do so.
    unanswered: Vec<T>,
}

impl<T: PartialEq> Changed<T> {
    fn new(promised: T) -> Self {
        Self { promised, unanswered: Vec::new() }
    }

    fn change(&mut self, to: T, is_promised: bool) {
        if is_promised {
            self.promised = to;
        } else {
            self.unanswered.push(to);
        }
    }

    /// Whether `value` is a possible current value.
    pub fn may_be(&self, value: &T) -> bool {
        self.promised == *value || self.unanswered.contains(value)
    }
}

/// The expected state of every topic that the workload tried to create. Names are never reused.
pub type Fates = BTreeMap<TopicName, Fate>;

/// The running workload.
#[derive(Debug)]
pub struct Administrating(JoinHandle<Result<Fates>>);

impl Administrating {
    /// Starts the workload, which runs until `stop` is signalled.
    #[must_use]
    pub fn start(world: &World, curtain: &Curtain) -> Self {
        Self(tokio::spawn(administrate(world.clone(), curtain.clone())))
    }

    /// Waits for the workload to end after the stop signal.
    ///
    /// # Errors
    /// The workload does not end in time, or a read contradicted an acknowledged change.
    pub async fn finish(self) -> Result<Fates> {
        let ended = timeout(SETTLE_TIME_MAX, self.0);
        ended
            .await
            .context("timed out waiting for the topic admin workload")?
            .context("cancelled")?
    }
}

/// The actual state of a topic.
#[derive(Debug)]
pub struct Seen {
    /// The topic's id and partitions.
    pub topic: Arc<Topic>,
    /// The topic's configuration overrides.
    pub configs: BTreeMap<String, String>,
}

/// Describes all topics.
///
/// # Errors
/// A request fails.
pub async fn look(cluster: &Cluster) -> Result<BTreeMap<TopicName, Seen>> {
    let admin = Admin::new(cluster.clone());
    let mut all = BTreeMap::new();
    for topic in admin.list_topics().await.context("listing topics")? {
        let name = topic.name.clone();
        let configs = admin.describe_configs(&ConfigResource::Topic(name.clone())).await;
        let configs =
            configs.with_context(|| format!("describing the configuration of topic {name}"))?;
        all.insert(name, Seen { topic, configs: own(configs) });
    }
    Ok(all)
}

/// An admin client for topics that no other workload uses.
struct Administrator {
    admin: Admin,
    /// Whether there is only one broker, so that a read must reflect every acknowledged change.
    is_alone: bool,
}

async fn administrate(world: World, curtain: Curtain) -> Result<Fates> {
    let is_alone = world.brokers().count() == 1;
    let cluster = if is_alone { world.client().await? } else { world.hasty_client().await? };
    let administrator = Administrator { admin: Admin::new(cluster), is_alone };
    let mut fates = Fates::new();
    while !curtain.has_fallen() {
        let existing = fates.iter().filter_map(|(name, fate)| match fate {
            Fate::Exists(known) => Some((name.clone(), known.clone())),
            _ => None,
        });
        let existing: Vec<(TopicName, Known)> = existing.collect();
        let (name, fate) = if existing.is_empty() || thread_rng().gen_bool(0.4) {
            let name = TopicName::from(format!("side-{}", fates.len()).as_str());
            let fate = administrator.create(&name).await?;
            (name, fate)
        } else {
            let (name, known) = existing[thread_rng().gen_range(0..existing.len())].clone();
            let fate = match thread_rng().gen_range(0..5) {
                0 | 1 => administrator.delete(&name, known.id).await,
                2 => Fate::Exists(administrator.grow(&name, known).await?),
                _ => Fate::Exists(administrator.configure(&name, known).await?),
            };
            (name, fate)
        };
        world.trace.note(format_args!("topic {name}: {fate:?}"));
        fates.insert(name, fate);
        sleep(Duration::from_millis(thread_rng().gen_range(50..800))).await;
    }
    Ok(fates)
}

impl Administrator {
    async fn create(&self, name: &TopicName) -> Result<Fate> {
        let partitions = thread_rng().gen_range(1..4_usize);
        let topic = NewTopic::new(name.clone()).partitions(i32::try_from(partitions).ok());
        let results = self.admin.create_topics(&[topic], false).await;
        match results.map(|mut results| results.remove(name)) {
            Ok(Some(Ok(()))) => {}
            // No other client creates this topic, so an earlier attempt succeeded.
            Ok(Some(Err(error))) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
            _ => return Ok(Fate::MayExist),
        }
        let mut known =
            Known { id: None, partitions: Changed::new(partitions), configs: BTreeMap::new() };
        match self.admin.describe_topic(name).await {
            Ok(topic) => known.id = topic.id,
            Err(error)
                if self.is_alone && error.code() == Some(ErrorCode::UnknownTopicOrPartition) =>
            {
                anyhow::bail!("topic {name} is unknown right after its creation")
            }
            Err(_) => {}
        }
        Ok(Fate::Exists(known))
    }

    /// Requests one partition more than the highest possible current count.
    async fn grow(&self, name: &TopicName, mut known: Known) -> Result<Known> {
        let counts = &known.partitions;
        let most = counts.unanswered.iter().copied().chain([counts.promised]).max();
        let wanted = most.expect("the chain includes the acknowledged count") + 1;
        let counts = BTreeMap::from([(name.clone(), i32::try_from(wanted)?)]);
        let results = self.admin.create_partitions(&counts, false).await;
        let is_done = match results.map(|mut results| results.remove(name)) {
            Ok(Some(Ok(()))) => true,
            // The topic already has that many, so an earlier attempt succeeded.
            Ok(Some(Err(error))) => error.code() == Some(ErrorCode::InvalidPartitions),
            _ => false,
        };
        known.partitions.change(wanted, is_done);
        if is_done
            && self.is_alone
            && let Ok(topic) = self.admin.describe_topic(name).await
        {
            let count = topic.partitions.len();
            ensure!(count == wanted, "topic {name} has {count} partitions, expected {wanted}");
        }
        Ok(known)
    }

    /// Sets or deletes a configuration key.
    async fn configure(&self, name: &TopicName, mut known: Known) -> Result<Known> {
        let key = KEYS[thread_rng().gen_range(0..KEYS.len())];
        if !self.is_alone && known.configs.contains_key(key) {
            return Ok(known);
        }
        let hours = thread_rng().gen_range(1..1_000_u64);
        let wanted = thread_rng().gen_bool(0.8).then(|| (hours * 3_600_000).to_string());
        let change = match &wanted {
            Some(value) => ConfigChange::set(key, value),
            None => ConfigChange::delete(key),
        };
        let resource = ConfigResource::Topic(name.clone());
        let changes = BTreeMap::from([(resource.clone(), vec![change])]);
        let results = self.admin.incremental_alter_configs(&changes, false).await;
        let is_done = results.is_ok_and(|results| results[&resource].is_ok());
        let config = known.configs.entry(key).or_insert_with(|| Changed::new(None));
        config.change(wanted.clone(), is_done);
        if is_done
            && self.is_alone
            && let Ok(configs) = self.admin.describe_configs(&resource).await
        {
            let now = own(configs).remove(key);
            ensure!(config.may_be(&now), "topic {name} has {key}={now:?}, expected {wanted:?}");
        }
        Ok(known)
    }

    async fn delete(&self, name: &TopicName, id: Option<TopicId>) -> Fate {
        let id = match id {
            Some(id) => Some(id),
            None => self.admin.describe_topic(name).await.ok().and_then(|topic| topic.id),
        };
        let results = self.admin.delete_topics(std::slice::from_ref(name)).await;
        match results.map(|mut results| results.remove(name)) {
            Ok(Some(Ok(()))) => Fate::Deleted(id),
            // The topic existed, so an earlier attempt deleted it.
            Ok(Some(Err(error))) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                Fate::Deleted(id)
            }
            _ => Fate::MayBeDeleted,
        }
    }
}

/// Keeps the topic-level overrides of a DescribeConfigs result.
fn own(configs: Vec<DescribeConfigsResourceResult>) -> BTreeMap<String, String> {
    let own = configs.into_iter().filter(|config| config.config_source == SOURCE_TOPIC);
    own.filter_map(|config| Some((config.name, config.value?))).collect()
}
