//! `/api/reassignments`: the reassignments in progress, with the bytes copied and the throttles.
//!
//! Like ListPartitionReassignments and DescribeLogDirs, it needs Describe on the cluster, and names
//! every topic. The leader and the ISR need Describe on the topic.

use std::collections::{BTreeMap, BTreeSet};

use base::security::{Operation, Resource};
use metadata::{Partition, Topic};
use protocol::{
    BrokerId, PartitionIndex, TopicName,
    api::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{configs, error::ApiError, listing::Listing, query::Query, source::Source};

const THROTTLE_KEYS: [&str; 3] = [
    "ottla.reassignment.throttle.bytes.per.second",
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

type Moving<'a> = (&'a Topic, PartitionIndex, &'a Partition);

/// The size of each replica whose broker responded.
type Sizes = BTreeMap<(TopicName, PartitionIndex, BrokerId), i64>;

#[derive(Serialize)]
struct ReassignmentRow<'a> {
    topic: &'a str,
    partition: i32,
    replicas: Vec<i32>,
    adding: Vec<i32>,
    removing: Vec<i32>,
    /// `None`, like `leader`, without Describe on the topic.
    isr: Option<Vec<i32>>,
    leader: Option<i32>,
    /// The size of the leader's local log.
    size: Option<i64>,
    /// The size of the smallest adding replica.
    copied: Option<i64>,
}

impl<'a> ReassignmentRow<'a> {
    fn new((topic, index, partition): Moving<'a>, sizes: &Sizes, source: &Source<'_>) -> Self {
        let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect();
        let size = |id: BrokerId| sizes.get(&(topic.name.clone(), index, id)).copied();
        let added = partition.target_replicas().filter(|id| partition.adding_replicas.contains(id));
        let is_visible = source.viewer.sees_topic(&topic.name);
        Self {
            topic: topic.name.as_str(),
            partition: index.0,
            replicas: ids(&partition.replicas),
            adding: ids(&partition.adding_replicas),
            removing: ids(&partition.removing_replicas),
            isr: is_visible.then(|| ids(&partition.isr)),
            leader: partition.leader.filter(|_| is_visible).map(|id| id.0),
            size: partition.leader.and_then(size),
            // An unknown size sorts first.
            copied: added.map(size).min().flatten(),
        }
    }
}

/// A broker's rates in bytes per second. `None` is no limit.
#[derive(Serialize)]
struct ThrottleRow {
    broker: i32,
    reassignment: Option<i64>,
    leader: Option<i64>,
    follower: Option<i64>,
}

/// Brokers are queried only for the partitions of the requested page.
pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    source.require(Operation::Describe, Resource::Cluster)?;
    let listing = Listing::parse(query, &["partition"])?;
    let moving = source.image.reassigning_partitions();
    let moving = moving.filter(|(topic, ..)| listing.matches(topic.name.as_str())).collect();
    let page = listing.page(moving, |a, b| (&a.0.name, a.1).cmp(&(&b.0.name, b.1)));
    let (sizes, throttles) = tokio::join!(sizes(source, &page.rows), throttles(source, &page.rows));
    let mut body = json!(page.map(|it| ReassignmentRow::new(it, &sizes, source)));
    body["throttles"] = json!(throttles);
    Ok(body)
}

/// The brokers that send or fetch a partition's backlog.
fn copying(partition: &Partition) -> impl Iterator<Item = BrokerId> {
    partition.leader.into_iter().chain(partition.adding_replicas.iter().copied())
}

async fn sizes(source: &Source<'_>, moving: &[Moving<'_>]) -> Sizes {
    let mut by_broker: BTreeMap<_, Vec<DescribableLogDirTopic>> = BTreeMap::new();
    for (topic, index, partition) in moving {
        for id in copying(partition) {
            let at = DescribableLogDirTopic { topic: topic.name.clone(), partitions: vec![*index] };
            by_broker.entry(id).or_default().push(at);
        }
    }
    let request = |(id, topics)| (id, DescribeLogDirsRequest { topics: Some(topics) });
    let requests = by_broker.into_iter().map(request).collect();
    let mut sizes = Sizes::new();
    for (id, response) in source.call_each(requests).await {
        source.is_ok(id, "DescribeLogDirs", response.error_code);
        for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
            for log in topic.partitions.iter().filter(|log| !log.is_future_key) {
                sizes.insert((topic.name.clone(), log.partition_index, id), log.partition_size);
            }
        }
    }
    sizes
}

/// `None` without DescribeConfigs on the cluster.
async fn throttles(source: &Source<'_>, moving: &[Moving<'_>]) -> Option<Vec<ThrottleRow>> {
    if !source.viewer.sees_configs() {
        return None;
    }
    let brokers: BTreeSet<_> = moving.iter().flat_map(|it| copying(it.2)).collect();
    let brokers = Vec::from_iter(brokers);
    let mut rows = Vec::new();
    for (id, entries) in configs::fetch(source, &brokers, Some(&THROTTLE_KEYS)).await {
        let [reassignment, leader, follower] = THROTTLE_KEYS.map(|key| {
            let value = entries.iter().find(|entry| entry.name == key)?.value.as_ref()?;
            value.trim().parse().ok().filter(|rate| (0..i64::MAX).contains(rate))
        });
        rows.push(ThrottleRow { broker: id.0, reassignment, leader, follower });
    }
    Some(rows)
}
