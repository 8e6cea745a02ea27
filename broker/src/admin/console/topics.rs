//! `/api/topics`, `/api/topic`, `/api/configs` and `/api/degraded`: topics and their partitions.

use std::cmp::Ordering;

use metadata::{
    Partition, Topic,
    config::{ConfigSource, TopicConfig, describe_topic},
};
use protocol::{
    BrokerId, PartitionIndex, TopicPartition,
    api::list_offsets::{EARLIEST, LATEST},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    error::ApiError,
    listing::{Listing, Long},
    logs::{ByPartition, Logs, READ_UNCOMMITTED},
    query::Query,
    source::Source,
};
use crate::{
    config::topic_config,
    coordinators::{group::OFFSETS_TOPIC, internal_topics::TRANSACTIONS_TOPIC},
};

/// A partition's replication state, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum State {
    Offline,
    UnderMinIsr,
    UnderReplicated,
    Healthy,
}

impl State {
    fn of(partition: &Partition, config: &TopicConfig) -> Self {
        if partition.leader.is_none() {
            Self::Offline
        } else if partition.isr.len() < partition.effective_min_insync_replicas(config) {
            Self::UnderMinIsr
        } else if partition.isr.len() < partition.replicas.len() {
            Self::UnderReplicated
        } else {
            Self::Healthy
        }
    }
}

/// Partitions by state. Each counts only under its worst.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct PartitionCounts {
    pub(super) total: usize,
    pub(super) offline: usize,
    pub(super) under_min_isr: usize,
    pub(super) under_replicated: usize,
}

impl PartitionCounts {
    pub(super) fn of_cluster(source: &Source<'_>) -> Self {
        let mut counts = Self::default();
        for topic in source.image.topics().iter() {
            counts.add(topic, &config_of(source, topic));
        }
        counts
    }

    fn add(&mut self, topic: &Topic, config: &TopicConfig) {
        for (_, partition) in topic.partitions() {
            self.total += 1;
            match State::of(partition, config) {
                State::Offline => self.offline += 1,
                State::UnderMinIsr => self.under_min_isr += 1,
                State::UnderReplicated => self.under_replicated += 1,
                State::Healthy => {}
            }
        }
    }

    fn degraded(&self) -> [usize; 3] {
        [self.offline, self.under_min_isr, self.under_replicated]
    }
}

#[derive(Serialize)]
struct TopicRow<'a> {
    #[serde(skip)]
    topic: &'a Topic,
    name: &'a str,
    is_internal: bool,
    partitions: PartitionCounts,
    replication_factor: usize,
    min_isr: usize,
    deletes: bool,
    compacts: bool,
    retention_ms: Option<i64>,
    /// The number of offsets, which includes transaction markers and compacted records.
    records: Option<Long>,
    size: Option<i64>,
}

impl<'a> TopicRow<'a> {
    fn new(source: &Source<'_>, topic: &'a Topic) -> Self {
        let config = config_of(source, topic);
        let mut partitions = PartitionCounts::default();
        partitions.add(topic, &config);
        let first = topic.partition(PartitionIndex(0));
        Self {
            topic,
            name: topic.name.as_str(),
            is_internal: [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&topic.name.as_str()),
            partitions,
            replication_factor: first.map_or(0, |first| first.replicas.len()),
            min_isr: first.map_or(0, |first| first.effective_min_insync_replicas(&config)),
            deletes: config.cleanup_policy.delete,
            compacts: config.cleanup_policy.compact,
            retention_ms: config.retention_ms,
            records: None,
            size: None,
        }
    }

    fn set_usage(&mut self, usage: &Usage) {
        self.records = Long::total(partitions_of(self.topic).map(|at| usage.records(&at)));
        self.size = partitions_of(self.topic).map(|at| usage.sizes.get(&at).copied()).sum();
    }
}

#[derive(Serialize)]
struct PartitionRow<'a> {
    topic: &'a str,
    partition: i32,
    state: State,
    leader: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    elr: Vec<i32>,
    start: Option<Long>,
    end: Option<Long>,
    records: Option<Long>,
    size: Option<i64>,
}

impl<'a> PartitionRow<'a> {
    fn new(
        topic: &'a Topic,
        (index, partition): (PartitionIndex, &Partition),
        state: State,
        usage: &Usage,
    ) -> Self {
        let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect();
        let at = TopicPartition { topic: topic.name.clone(), partition: index };
        Self {
            topic: topic.name.as_str(),
            partition: index.0,
            state,
            leader: partition.leader.map(|id| id.0),
            leader_epoch: partition.leader_epoch.0,
            replicas: ids(&partition.replicas),
            isr: ids(&partition.isr),
            elr: ids(&partition.elr),
            start: usage.starts.get(&at).copied().map(Long),
            end: usage.ends.get(&at).copied().map(Long),
            records: usage.records(&at),
            size: usage.sizes.get(&at).copied(),
        }
    }

    fn compare(&self, other: &Self, column: &str) -> Ordering {
        match column {
            "state" => self.state.cmp(&other.state),
            "leader" => self.leader.cmp(&other.leader),
            "end" => self.end.cmp(&other.end),
            "records" => self.records.cmp(&other.records),
            "size" => self.size.cmp(&other.size),
            _ => (self.topic, self.partition).cmp(&(other.topic, other.partition)),
        }
    }
}

/// The offsets and sizes of some topics' partitions.
#[derive(Default)]
struct Usage {
    starts: ByPartition,
    ends: ByPartition,
    sizes: ByPartition,
}

impl Usage {
    async fn fetch(source: &Source<'_>, partitions: Vec<TopicPartition>) -> Self {
        let logs = Logs::new(source, partitions);
        let (starts, ends, sizes) = tokio::join!(
            logs.offsets(EARLIEST, READ_UNCOMMITTED),
            logs.offsets(LATEST, READ_UNCOMMITTED),
            logs.sizes(),
        );
        Self { starts, ends, sizes }
    }

    fn records(&self, at: &TopicPartition) -> Option<Long> {
        Some(Long(self.ends.get(at)?.saturating_sub(*self.starts.get(at)?).max(0)))
    }
}

pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["name", "state", "partitions", "records", "size"])?;
    let show = query.choice("show", &["user", "all", "degraded"])?;
    let mut rows = Vec::new();
    for topic in source.image.topics().iter() {
        if listing.matches(topic.name.as_str()) {
            rows.push(TopicRow::new(source, topic));
        }
    }
    rows.retain(|row| match show {
        "user" => !row.is_internal,
        "degraded" => row.partitions.degraded() != [0; 3],
        _ => true,
    });
    // The leaders are queried for every topic only if the order depends on their responses.
    let sorts_by_usage = matches!(listing.sort, "records" | "size");
    if sorts_by_usage {
        add_usage(source, &mut rows).await;
    }
    let mut page = listing.page(rows, |a, b| match listing.sort {
        "state" => b.partitions.degraded().cmp(&a.partitions.degraded()),
        "partitions" => a.partitions.total.cmp(&b.partitions.total),
        "records" => a.records.cmp(&b.records),
        "size" => a.size.cmp(&b.size),
        _ => a.name.cmp(b.name),
    });
    if !sorts_by_usage {
        add_usage(source, &mut page.rows).await;
    }
    Ok(json!(page))
}

async fn add_usage(source: &Source<'_>, rows: &mut [TopicRow<'_>]) {
    let partitions = rows.iter().flat_map(|row| partitions_of(row.topic)).collect();
    let usage = Usage::fetch(source, partitions).await;
    for row in rows {
        row.set_usage(&usage);
    }
}

pub(super) async fn describe(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let columns = ["partition", "state", "leader", "end", "records", "size"];
    let listing = Listing::parse(query, &columns)?;
    let shows_all = query.choice("show", &["all", "degraded"])? == "all";
    let topic = source.topic(query.required("name")?)?;
    let partitions = partitions_of(topic).collect();
    let usage = Usage::fetch(source, partitions).await;
    let mut summary = TopicRow::new(source, topic);
    summary.set_usage(&usage);
    let config = config_of(source, topic);
    let mut rows = Vec::new();
    for (index, partition) in topic.partitions() {
        let state = State::of(partition, &config);
        if (shows_all || state != State::Healthy) && listing.matches(&index.to_string()) {
            rows.push(PartitionRow::new(topic, (index, partition), state, &usage));
        }
    }
    let mut body = json!(listing.page(rows, |a, b| a.compare(b, listing.sort)));
    body["topic"] = json!(summary);
    body["topic_id"] = json!(topic.id.to_string());
    Ok(body)
}

/// The partitions of all topics that are not fully replicated. It needs no other node.
pub(super) fn list_degraded(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["state", "partition", "leader"])?;
    let (mut rows, usage) = (Vec::new(), Usage::default());
    for topic in source.image.topics().iter().filter(|it| listing.matches(it.name.as_str())) {
        let config = config_of(source, topic);
        for (index, partition) in topic.partitions() {
            let state = State::of(partition, &config);
            if state != State::Healthy {
                rows.push(PartitionRow::new(topic, (index, partition), state, &usage));
            }
        }
    }
    Ok(json!(listing.page(rows, |a, b| a.compare(b, listing.sort))))
}

pub(super) fn configs(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["source", "name"])?;
    let name = source.topic(query.required("name")?)?.name.as_str();
    let mut entries =
        topic_config::with_layers(&source.broker.config, &source.image, name, describe_topic);
    entries.retain(|entry| listing.matches(&entry.name));
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    let row = |entry: metadata::config::ConfigEntry| {
        let origin = match entry.source {
            ConfigSource::Topic => "topic",
            ConfigSource::DynamicBroker => "broker",
            ConfigSource::DynamicDefaultBroker => "cluster",
            ConfigSource::StaticBroker => "node",
            ConfigSource::Default => "default",
        };
        ConfigRow {
            precedence: entry.source.id(),
            name: entry.name,
            value: entry.value.filter(|_| !entry.is_sensitive),
            is_sensitive: entry.is_sensitive,
            source: origin,
            documentation: entry.documentation,
        }
    };
    let rows = entries.into_iter().map(row).collect();
    Ok(json!(listing.page(rows, |a: &ConfigRow, b: &ConfigRow| match listing.sort {
        "name" => a.name.cmp(&b.name),
        _ => a.precedence.cmp(&b.precedence),
    })))
}

#[derive(Serialize)]
struct ConfigRow {
    #[serde(skip)]
    precedence: i8,
    name: String,
    value: Option<String>,
    is_sensitive: bool,
    source: &'static str,
    documentation: &'static str,
}

fn config_of(source: &Source<'_>, topic: &Topic) -> TopicConfig {
    topic_config::resolve(&source.broker.config, &source.image, topic.name.as_str())
}

fn partitions_of(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic.partitions().map(|(partition, _)| TopicPartition { topic: topic.name.clone(), partition })
}
