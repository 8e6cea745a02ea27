//! The records that a change of the configuration gives up: by a lower retention, by compaction, by
//! the end of tiering, by unclean elections, or by a shorter stay in the trash.
//!
//! A partition's leader applies its retention. So each partition's configuration is resolved with the
//! defaults of its leader, before and after the change, by the rules that the brokers use.

mod trash;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{
    Admin, Cluster,
    admin::{ConfigChange, Operation, ResourceId, ResourceKind},
    env::{Clock as _, SystemClock},
    metadata_cache::Topic,
};
use controller::join::join_all;
use metadata::config::{Layers, Overrides, REMOTE_STORAGE_ENABLE, TopicConfig, topic_key};
use protocol::{
    BrokerId, Timestamp, TopicName,
    api::describe_configs::{
        self as wire, DescribeConfigsRequest, DescribeConfigsResource,
        DescribeConfigsResourceResult, DescribeConfigsSynonym,
    },
};
use tokio::time::timeout;

use super::change::describe_topics;
use crate::{
    Context, Error,
    best_effort::BestEffort,
    cluster::counted,
    printable::printable,
    record_count::{Limits, RecordCount, RecordCounts, count_all, count_beyond},
};

/// The topic keys whose values decide which records a topic keeps.
const TOPIC_KEYS: [&str; 5] = [
    "cleanup.policy",
    REMOTE_STORAGE_ENABLE,
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
];

/// The most topics that get a warning of their own.
const TOPICS_NAMED_MAX: usize = 10;

/// The resources that a change applies to.
#[derive(Clone, Copy)]
enum Scope<'a> {
    Topics(&'a [Arc<Topic>]),
    Broker(BrokerId),
    /// The defaults of all brokers.
    Cluster,
}

/// How a change gives up the records of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Retention(Limits),
    Compaction,
    /// The partition is offline, and gets a leader that may lack records.
    UncleanElection,
    /// The new value is a default that could not be read.
    UnknownDefault,
}

/// The records that a change gives up.
#[derive(Debug, Default)]
pub(crate) struct ConfigLoss {
    /// Only the topics that may lose records.
    by_topic: BTreeMap<TopicName, TopicLoss>,
    /// The records of deleted topics that leave the trash.
    in_trash: RecordCount,
    /// Why nothing could be counted.
    failure: Option<String>,
}

#[derive(Debug)]
struct TopicLoss {
    records: RecordCount,
    /// The first one, if the partitions have several.
    cause: Cause,
}

impl ConfigLoss {
    /// Counts the loss by changes that are about to be made to these topics. It sends no request
    /// unless a key can give up records, and waits for about half of `limit`, the command's timeout.
    pub(crate) async fn of_topics(
        cluster: &Cluster,
        topics: &[Arc<Topic>],
        changes: &[ConfigChange],
        limit: Duration,
    ) -> Self {
        Box::pin(Self::count(cluster, Scope::Topics(topics), changes, limit)).await
    }

    /// Like [`Self::of_topics`], for a resource of any kind.
    pub(crate) async fn of_resource(
        cluster: &Cluster,
        resource: &ResourceId,
        changes: &[ConfigChange],
        limit: Duration,
    ) -> Self {
        let scope = match (resource.kind, resource.name.as_str()) {
            (ResourceKind::Topic, name) if changes.iter().any(|it| is_relevant(&it.key)) => {
                let admin = Admin::new(cluster.clone());
                return match Box::pin(admin.describe_topic(&name.into())).await {
                    Ok(topic) => Self::of_topics(cluster, &[topic], changes, limit).await,
                    Err(error) => Self { failure: Some(error.to_string()), ..Self::default() },
                };
            }
            (ResourceKind::Broker, "") => Scope::Cluster,
            (ResourceKind::Broker, id) => match id.parse() {
                Ok(id) => Scope::Broker(BrokerId(id)),
                Err(_) => return Self::default(),
            },
            _ => return Self::default(),
        };

        let mut loss = Box::pin(Self::count(cluster, scope, changes, limit)).await;
        if let Some(change) = changes.iter().find(|change| change.key == trash::RETENTION_KEY) {
            let requests = BestEffort::new(cluster.clone(), limit / 2);
            let now = SystemClock.now();
            loss.in_trash = Box::pin(trash::count(cluster, &requests, change, now)).await;
        }
        loss
    }

    async fn count(
        cluster: &Cluster,
        scope: Scope<'_>,
        changes: &[ConfigChange],
        limit: Duration,
    ) -> Self {
        let changes: Vec<_> = changes.iter().filter(|change| is_relevant(&change.key)).collect();
        if changes.is_empty() {
            return Self::default();
        }

        let requests = BestEffort::new(cluster.clone(), limit);
        let affected = Box::pin(find_affected(cluster, &requests, scope, &changes));
        let failure = match timeout(limit / 2, affected).await {
            Ok(Ok(affected)) => return Box::pin(Self::of_affected(&requests, affected)).await,
            Ok(Err(error)) => error.to_string(),
            Err(_elapsed) => "the brokers did not describe the topics in time".to_owned(),
        };
        Self { failure: Some(failure), ..Self::default() }
    }

    async fn of_affected(requests: &BestEffort, affected: Affected) -> Self {
        let mut loss = Self::default();
        for (cause, topics) in affected {
            let counts: RecordCounts = match cause {
                Cause::Retention(limits) => count_beyond(requests, &topics, limits).await,
                Cause::Compaction => {
                    let all = count_all(requests, &topics).await;
                    all.into_iter().map(|(name, records)| (name, records.at_most())).collect()
                }
                Cause::UncleanElection | Cause::UnknownDefault => topics
                    .iter()
                    .map(|topic| (topic.name.clone(), RecordCount::unknown(topic.partitions.len())))
                    .collect(),
            };

            for (name, records) in counts.into_iter().filter(|(_, records)| !records.is_zero()) {
                let none = TopicLoss { records: RecordCount::default(), cause };
                loss.by_topic.entry(name).or_insert(none).records += records;
            }
        }
        loss
    }

    /// The records that a topic loses, if any.
    pub(crate) fn records_of(&self, name: &TopicName) -> Option<RecordCount> {
        self.by_topic.get(name).map(|loss| loss.records)
    }

    /// Leaves out a topic that was not changed.
    pub(crate) fn forget(&mut self, name: &TopicName) {
        self.by_topic.remove(name);
    }

    /// Prints a warning for each topic that loses records.
    pub(crate) fn warn(&self, context: &mut Context, is_applied: bool) {
        let verb = if is_applied { "loses" } else { "would lose" };
        if let Some(failure) = &self.failure {
            context.warn(format!("can't count the records that this change gives up: {failure}"));
        }

        for (name, TopicLoss { records, cause }) in self.by_topic.iter().take(TOPICS_NAMED_MAX) {
            let name = printable(name.as_str());
            context.warn(format!("topic {name} {verb} {records}: {}", cause.explanation()));
        }
        if self.by_topic.len() > 1 {
            let total: RecordCount = self.by_topic.values().map(|loss| loss.records).sum();
            let topics = counted(self.by_topic.len(), "topic");
            context.warn(format!("in all, the cluster {verb} {total} of {topics}"));
        }

        if !self.in_trash.is_zero() {
            let records = self.in_trash;
            context.warn(format!("the trash {verb} {records} of topics that were deleted earlier"));
        }
    }
}

impl Cause {
    /// The cause by which a partition with a leader loses records, if any.
    fn between(before: &TopicConfig, after: &TopicConfig, now: Timestamp) -> Option<Self> {
        let retention_ms =
            |config: &TopicConfig| config.retention_ms.filter(|_| config.cleanup_policy.delete);
        let retention_bytes =
            |config: &TopicConfig| config.retention_bytes.filter(|_| config.cleanup_policy.delete);

        // A retention that no longer waits for share groups removes their records, even if it is longer.
        let held_ms = |config: &TopicConfig| {
            let hold_ms = if config.remote.is_enabled { 0 } else { config.retention_hold_ms };
            retention_ms(config).map(|ms| ms.saturating_add(hold_ms))
        };
        let lowered_ms = if_lowered(retention_ms(before), retention_ms(after))
            .or_else(|| if_lowered(held_ms(before), held_ms(after)));

        // ListOffsets gives a negative time another meaning.
        let keep_from = |ms: i64| Timestamp(now.0.saturating_sub(ms).max(0));
        let limits = Limits {
            keep_from: lowered_ms.map(keep_from),
            keep_bytes: if_lowered(retention_bytes(before), retention_bytes(after)),
            keep_only_local: before.remote.is_enabled && !after.remote.is_enabled,
        };

        // Compaction comes first, because its upper bound includes the other losses.
        if after.cleanup_policy.compact && !before.cleanup_policy.compact {
            Some(Self::Compaction)
        } else {
            (limits != Limits::default()).then_some(Self::Retention(limits))
        }
    }

    fn explanation(self) -> &'static str {
        match self {
            Self::Retention(Limits { keep_only_local: true, .. }) => {
                "the records that only the bucket has are deleted"
            }
            Self::Retention(_) => {
                "the new retention removes them, a whole segment at a time; `ottla trash list` shows \
                 what can still be restored"
            }
            Self::Compaction => {
                "compaction keeps only the last record of each key; `ottla trash list` shows what can \
                 still be restored"
            }
            Self::UncleanElection => {
                "offline partitions get a leader that may lack records, which the dry run of \
                 `ottla topic elect --unclean` counts"
            }
            Self::UnknownDefault => "the brokers' defaults, which then apply, could not be read",
        }
    }
}

/// The new limit, if it is below the old one. `None` is no limit.
fn if_lowered<T: Ord>(before: Option<T>, after: Option<T>) -> Option<T> {
    after.filter(|after| before.is_none_or(|before| *after < before))
}

/// The broker keys that supply the defaults of [`TOPIC_KEYS`].
fn broker_keys() -> impl Iterator<Item = &'static str> {
    let definitions = TOPIC_KEYS.into_iter().filter_map(topic_key);
    definitions.flat_map(|definition| definition.synonyms).map(|synonym| synonym.0)
}

/// Whether nothing sets a key, and it has the default of the keys' table.
fn is_built_in(config: &DescribeConfigsResourceResult) -> bool {
    let default = topic_key(&config.name).and_then(|definition| definition.default);
    config.config_source == wire::SOURCE_DEFAULT && config.value.as_deref() == default
}

fn is_relevant(key: &str) -> bool {
    TOPIC_KEYS.contains(&key) || broker_keys().any(|broker_key| broker_key == key)
}

/// For each cause, the topics that it applies to, each with only those partitions.
type Affected = BTreeMap<Cause, Vec<Arc<Topic>>>;

async fn find_affected(
    cluster: &Cluster,
    requests: &BestEffort,
    scope: Scope<'_>,
    changes: &[&ConfigChange],
) -> Result<Affected, Error> {
    let admin = Admin::new(cluster.clone());
    let topics = match scope {
        Scope::Topics(topics) => topics.to_vec(),
        Scope::Broker(_) | Scope::Cluster => admin.list_topics().await?,
    };
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.clone()));
    let mut described = describe_topics(&admin, &names).await?;

    let change = Change { scope, changes, now: SystemClock.now() };
    let mut calls = Vec::new();
    if change.needs_defaults() {
        for broker in cluster.brokers() {
            calls.push(describe_defaults(requests, broker.id));
        }
    }
    let defaults: BTreeMap<_, _> = join_all(calls).await.into_iter().flatten().collect();

    let mut affected = Affected::new();
    for topic in topics {
        // A topic may have been deleted meanwhile, or be hidden from this user.
        let configs = match (described.remove(&topic.name), scope) {
            (Some(Ok(configs)), _) => configs,
            (Some(Err(error)), Scope::Topics(_)) => return Err(error.into()),
            _ => continue,
        };
        for (cause, part) in change.split_by_cause(&topic, &configs, &defaults) {
            affected.entry(cause).or_default().push(Arc::new(part));
        }
    }
    Ok(affected)
}

/// The values of [`TOPIC_KEYS`] and of their broker keys, by source.
#[derive(Clone, Default)]
struct Sources {
    topic: Overrides,
    dynamic_broker: Overrides,
    dynamic_cluster: Overrides,
    static_broker: Overrides,
}

impl Sources {
    fn resolve(&self) -> TopicConfig {
        let Self { topic, dynamic_broker, dynamic_cluster, static_broker } = self;
        TopicConfig::resolve(&Layers {
            topic,
            dynamic_broker,
            dynamic_cluster,
            static_broker,
            ..Layers::default()
        })
    }
}

/// The value of these keys at each source of a broker; `None` if it does not respond, or if this user
/// may not describe it.
async fn describe_broker_keys(
    requests: &BestEffort,
    id: BrokerId,
    keys: Vec<String>,
) -> Option<Vec<DescribeConfigsSynonym>> {
    let resource = DescribeConfigsResource {
        resource_type: wire::RESOURCE_BROKER,
        resource_name: id.to_string(),
        configuration_keys: Some(keys),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: false,
    };

    let mut response = requests.call_briefly(id, &request).await?;
    let result = response.results.pop().filter(|result| result.error_code.is_none())?;
    Some(result.configs.into_iter().flat_map(|config| config.synonyms).collect())
}

async fn describe_defaults(requests: &BestEffort, id: BrokerId) -> Option<(BrokerId, Sources)> {
    let keys = broker_keys().map(str::to_owned).collect();
    let mut sources = Sources::default();
    for synonym in describe_broker_keys(requests, id, keys).await? {
        let layer = match synonym.source {
            wire::SOURCE_DYNAMIC_BROKER => &mut sources.dynamic_broker,
            wire::SOURCE_DYNAMIC_DEFAULT_BROKER => &mut sources.dynamic_cluster,
            wire::SOURCE_STATIC_BROKER => &mut sources.static_broker,
            _ => continue,
        };
        layer.extend(synonym.value.map(|value| (synonym.name, value)));
    }
    Some((id, sources))
}

/// The relevant changes of one command.
struct Change<'a> {
    scope: Scope<'a>,
    changes: &'a [&'a ConfigChange],
    now: Timestamp,
}

impl Change<'_> {
    /// The partitions of a topic that lose records, grouped by the cause.
    fn split_by_cause(
        &self,
        topic: &Topic,
        configs: &[DescribeConfigsResourceResult],
        defaults: &BTreeMap<BrokerId, Sources>,
    ) -> BTreeMap<Cause, Topic> {
        let mut by_leader = BTreeMap::new();
        let mut parts: BTreeMap<Cause, Topic> = BTreeMap::new();
        for (index, partition) in &topic.partitions {
            let leader = partition.leader;
            let cause =
                *by_leader.entry(leader).or_insert_with(|| self.cause(leader, configs, defaults));
            let Some(cause) = cause else { continue };

            let empty = || Topic { partitions: BTreeMap::new(), ..topic.clone() };
            parts.entry(cause).or_insert_with(empty).partitions.insert(*index, partition.clone());
        }
        parts
    }

    /// The cause for the partitions with this leader, in a topic that has `configs`.
    fn cause(
        &self,
        leader: Option<BrokerId>,
        configs: &[DescribeConfigsResourceResult],
        defaults: &BTreeMap<BrokerId, Sources>,
    ) -> Option<Cause> {
        if matches!(self.scope, Scope::Broker(id) if leader != Some(id)) {
            return None;
        }

        // Another broker's defaults are the best guess for those of a leader that is away.
        let defaults = leader.and_then(|id| defaults.get(&id)).or_else(|| defaults.values().next());
        if defaults.is_none() && self.needs_defaults() {
            return Some(Cause::UnknownDefault);
        }

        // Without the defaults, the effective values stand in for the topic's own.
        let mut sources = defaults.cloned().unwrap_or_default();
        for config in configs.iter().filter(|config| TOPIC_KEYS.contains(&config.name.as_str())) {
            let is_own = config.config_source == wire::SOURCE_TOPIC;
            let stands_in = defaults.is_none() && !is_built_in(config);
            let value = config.value.clone().filter(|_| is_own || stands_in);
            sources.topic.extend(value.map(|value| (config.name.clone(), value)));
        }

        let before = sources.resolve();
        self.apply(&mut sources);
        let after = sources.resolve();

        let allows_unclean =
            after.unclean_leader_election_enable && !before.unclean_leader_election_enable;
        if leader.is_none() && allows_unclean {
            return Some(Cause::UncleanElection);
        }
        Cause::between(&before, &after, self.now)
    }

    fn needs_defaults(&self) -> bool {
        !matches!(self.scope, Scope::Topics(_))
            || self.changes.iter().any(|change| change.operation == Operation::Delete)
    }

    fn apply(&self, sources: &mut Sources) {
        let layer = match self.scope {
            Scope::Topics(_) => &mut sources.topic,
            Scope::Broker(_) => &mut sources.dynamic_broker,
            Scope::Cluster => &mut sources.dynamic_cluster,
        };
        for ConfigChange { key, operation } in self.changes.iter().copied() {
            match operation {
                Operation::Set(value) => _ = layer.insert(key.clone(), value.clone()),
                Operation::Delete => _ = layer.remove(key),
                // No command sends these.
                Operation::Append(_) | Operation::Subtract(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;
