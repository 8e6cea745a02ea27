//! `/api/topics`, `/api/topic` and `/api/degraded`: topics and their partitions.

use std::{cmp::Ordering, collections::BTreeMap};

use base::{
    config::topic_config,
    security::{Operation, Resource},
};
use metadata::{Partition, Topic, health::ReplicationState as State};
use protocol::{
    BrokerId, PartitionIndex, TopicPartition,
    api::{
        describe_replicas::DescribedReplica,
        list_offsets::{EARLIEST, LATEST},
    },
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    error::ApiError,
    listing::{Listing, Long},
    logs::{ByPartition, Logs, READ_UNCOMMITTED},
    query::Query,
    replication::{MinIsr, PartitionCounts, state_of},
    source::Source,
};

#[derive(Serialize)]
struct TopicRow<'a> {
    #[serde(skip)]
    topic: &'a Topic,
    name: &'a str,
    is_internal: bool,
    /// Whether a mirror still copies it, or its restore is unfinished.
    is_read_only: bool,
    partitions: PartitionCounts,
    replication_factor: usize,
    /// Whether the viewer has DescribeConfigs. If not, the next four fields are unset.
    has_configs: bool,
    min_isr: Option<usize>,
    deletes: bool,
    compacts: bool,
    retention_ms: Option<i64>,
    /// The number of offsets, which includes transaction markers and compacted records.
    records: Option<Long>,
    size: Option<i64>,
}

impl<'a> TopicRow<'a> {
    fn new(topic: &'a Topic, min_isr: Option<usize>, source: &Source<'_>) -> Self {
        let mut partitions = PartitionCounts::default();
        partitions.add(topic, min_isr, source);
        let replication_factor =
            topic.partition(PartitionIndex(0)).map_or(0, Partition::replication_factor);
        Self {
            topic,
            name: topic.name.as_str(),
            is_internal: source.is_internal(&topic.name),
            is_read_only: source.image.mirrors().is_read_only(topic.id),
            partitions,
            replication_factor,
            has_configs: false,
            min_isr: None,
            deletes: false,
            compacts: false,
            retention_ms: None,
            records: None,
            size: None,
        }
    }

    fn set_configs(&mut self, source: &Source<'_>) {
        let topic = Resource::Topic(&self.topic.name);
        self.has_configs = source.viewer.may_see(Operation::DescribeConfigs, topic);
        if !self.has_configs {
            return;
        }
        let config = topic_config::resolve(&source.broker.config, &source.image, self.name);
        self.min_isr = Some(metadata::replication::min_insync_replicas(
            config.min_insync_replicas,
            self.replication_factor,
        ));
        self.deletes = config.cleanup_policy.delete;
        self.compacts = config.cleanup_policy.compact;
        self.retention_ms = config.retention_ms;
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
    adding: Vec<i32>,
    removing: Vec<i32>,
    start: Option<Long>,
    end: Option<Long>,
    records: Option<Long>,
    size: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tiering: Option<Tiering>,
}

/// The remote log of a tiered partition, from its leader.
#[derive(Serialize)]
struct Tiering {
    local_start: Long,
    /// `None`, like `remote_size`, until the leader has loaded the manifest.
    tiered_offset: Option<Long>,
    remote_size: Option<i64>,
    problem: Option<String>,
}

impl Tiering {
    fn of(replica: DescribedReplica, source: &Source<'_>) -> Option<Self> {
        let remote = replica.remote_log?;
        let is_loaded = remote.tiered_offset.0 >= 0;
        Some(Self {
            local_start: Long(replica.log_start_offset.0),
            tiered_offset: is_loaded.then_some(Long(remote.tiered_offset.0)),
            remote_size: is_loaded.then_some(remote.size_bytes),
            // The cause names objects and the store's address.
            problem: remote.problem.map(|problem| match source.viewer.sees_cluster() {
                true => problem,
                false => source.viewer.lacks(Operation::Describe, Resource::Cluster),
            }),
        })
    }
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
            adding: ids(&partition.adding_replicas),
            removing: ids(&partition.removing_replicas),
            start: usage.starts.get(&at).copied().map(Long),
            end: usage.ends.get(&at).copied().map(Long),
            records: usage.records(&at),
            size: usage.sizes.get(&at).copied(),
            tiering: None,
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
    let (mut rows, mut min_isr) = (Vec::new(), MinIsr::new(source));
    for topic in source.topics() {
        if listing.matches(topic.name.as_str()) {
            rows.push(TopicRow::new(topic, min_isr.of(topic), source));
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
    for row in &mut page.rows {
        row.set_configs(source);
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
    let topic = source.topic(query.required("name")?, Operation::Describe)?;
    let is_tiered = source.image.remote_logs().active(topic.id).is_some();
    let (usage, mut replicas) =
        tokio::join!(Usage::fetch(source, partitions_of(topic).collect()), async {
            match is_tiered {
                true => Logs::new(source, partitions_of(topic)).replicas(topic.id).await,
                false => BTreeMap::new(),
            }
        });
    let min_isr = MinIsr::new(source).of(topic);
    let mut summary = TopicRow::new(topic, min_isr, source);
    summary.set_configs(source);
    summary.set_usage(&usage);
    let mut rows = Vec::new();
    for (index, partition) in topic.partitions() {
        let state = state_of(source, topic, partition, min_isr);
        let tiering = replicas.remove(&index).and_then(|replica| Tiering::of(replica, source));
        let is_degraded =
            state != State::Healthy || tiering.as_ref().is_some_and(|it| it.problem.is_some());
        if (shows_all || is_degraded) && listing.matches(&index.to_string()) {
            let row = PartitionRow::new(topic, (index, partition), state, &usage);
            rows.push(PartitionRow { tiering, ..row });
        }
    }
    let mut body = json!(listing.page(rows, |a, b| a.compare(b, listing.sort)));
    body["topic"] = json!(summary);
    body["topic_id"] = json!(topic.id.to_string());
    let copy = source.image.mirrors().copier_of(topic.id);
    body["mirror"] = json!(copy.filter(|_| source.viewer.sees_cluster()).map(|it| &it.name));
    Ok(body)
}

/// The partitions of all topics that are not fully replicated.
pub(super) fn list_degraded(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["state", "partition", "leader"])?;
    let (mut rows, usage, mut min_isrs) = (Vec::new(), Usage::default(), MinIsr::new(source));
    for topic in source.topics().filter(|it| listing.matches(it.name.as_str())) {
        let min_isr = min_isrs.of(topic);
        for (index, partition) in topic.partitions() {
            let state = state_of(source, topic, partition, min_isr);
            if state != State::Healthy {
                rows.push(PartitionRow::new(topic, (index, partition), state, &usage));
            }
        }
    }
    Ok(json!(listing.page(rows, |a, b| a.compare(b, listing.sort))))
}

fn partitions_of(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic.partitions().map(|(partition, _)| TopicPartition { topic: topic.name.clone(), partition })
}
