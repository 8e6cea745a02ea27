//! Prepares share groups: the brokers' settings, and a group whose coordinators are on known nodes.

use crate::cluster::Cluster;
use crate::{coordinators, topics};
use anyhow::{Context, Result};
use protocol::api::describe_configs::RESOURCE_GROUP;
use protocol::api::find_coordinator::{KEY_GROUP, KEY_SHARE};
use protocol::{BrokerId, TopicName};

/// The settings of every side.
pub(crate) const SETTINGS: [&str; 3] = [
    // A new group gets its assignment after one second instead of five.
    "group.share.heartbeat.interval.ms=1000",
    "group.share.min.heartbeat.interval.ms=1000",
    "group.share.assignment.interval.ms=0",
];

/// The number of group ids to choose from. On three nodes, at least two in nine fit.
const CANDIDATES: u32 = 100;

/// Returns a new group that reads a topic of one partition from its start. Neither coordinator is
/// on the leader, which is node 1. The share coordinator is always node 2, whose JVM is warm for it.
pub(crate) fn prepare(cluster: &Cluster, topic: &TopicName) -> Result<String> {
    let mut connection = cluster.connect()?;
    let topic_id = topics::topic_id(&mut connection, topic)?;

    let groups: Vec<String> = (0..CANDIDATES).map(|number| format!("{topic}-{number}")).collect();
    let keys: Vec<String> = groups.iter().map(|group| format!("{group}:{topic_id}:0")).collect();
    let mut found = coordinators::find(cluster, KEY_GROUP, &groups)?;
    found.extend(coordinators::find(cluster, KEY_SHARE, &keys)?);
    let is_on = |key: &String, id| found.get(key).is_some_and(|(node, _)| *node == BrokerId(id));
    let fitting =
        groups.into_iter().zip(keys).find(|(group, key)| !is_on(group, 1) && is_on(key, 2));
    let (group, _) = fitting.context("no group id has its coordinators on the wanted nodes")?;

    let config = ("share.auto.offset.reset", "earliest");
    topics::set_config(&mut connection, RESOURCE_GROUP, &group, config)?;
    Ok(group)
}
