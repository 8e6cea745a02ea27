//! Prepares share groups: the brokers' settings, and a group whose coordinators are on known nodes.

use crate::cluster::Cluster;
use crate::{coordinators, topics};
use anyhow::{Context, Result, ensure};
use protocol::api::api_versions::ApiVersionsRequest;
use protocol::api::describe_configs::RESOURCE_GROUP;
use protocol::api::find_coordinator::{KEY_GROUP, KEY_SHARE};
use protocol::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, SET,
};
use protocol::{ApiKey, TopicName};

/// The settings of every side.
pub(crate) const SETTINGS: [&str; 5] = [
    // Kafka's maximum. 50 consumers that each hold 100 records need more than the default of 2,000.
    "group.share.partition.max.record.locks=10000",
    "group.share.max.partition.max.record.locks=10000",
    // A new group gets its assignment after one second instead of five.
    "group.share.heartbeat.interval.ms=1000",
    "group.share.min.heartbeat.interval.ms=1000",
    "group.share.assignment.interval.ms=0",
];

const ALTER_CONFIGS_VERSION: i16 = 1;

/// The number of group ids to choose from. On three nodes, at least two in nine fit.
const CANDIDATES: u32 = 100;

/// The node of a partition's share coordinator. An accept costs less if it is the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShareCoordinator {
    OnLeader,
    OnFollower,
}

/// Whether the cluster has share groups. An older baseline does not.
pub(crate) fn are_served(cluster: &Cluster) -> Result<bool> {
    let apis = cluster.connect()?.call(&ApiVersionsRequest::default(), 0)?.api_keys;
    Ok(apis.iter().any(|api| api.api_key == ApiKey::ShareFetch as i16))
}

/// Returns a new group that reads a topic of one partition from its start. The group coordinator is
/// not on the partition's leader.
pub(crate) fn prepare(
    cluster: &Cluster,
    topic: &TopicName,
    placement: ShareCoordinator,
) -> Result<String> {
    let mut connection = cluster.connect()?;
    let topic_id = topics::topic_id(&mut connection, topic)?;
    let leaders = topics::leaders(&mut connection, topic)?;
    let &(_, leader) = leaders.first().context("the partition has no leader")?;

    let groups: Vec<String> = (0..CANDIDATES).map(|number| format!("{topic}-{number}")).collect();
    let keys: Vec<String> = groups.iter().map(|group| format!("{group}:{topic_id}:0")).collect();
    let mut found = coordinators::find(cluster, KEY_GROUP, &groups)?;
    found.extend(coordinators::find(cluster, KEY_SHARE, &keys)?);
    let is_on_leader = |key: &String| found.get(key).is_some_and(|(node, _)| *node == leader);
    let fitting = groups.into_iter().zip(keys).find(|(group, key)| {
        !is_on_leader(group) && is_on_leader(key) == (placement == ShareCoordinator::OnLeader)
    });
    let (group, _) = fitting.context("no group id has its coordinators on the wanted nodes")?;

    let resource = AlterConfigsResource {
        resource_type: RESOURCE_GROUP,
        resource_name: group.clone(),
        configs: vec![AlterableConfig {
            name: "share.auto.offset.reset".to_owned(),
            config_operation: SET,
            value: Some("earliest".to_owned()),
        }],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    for result in connection.call(&request, ALTER_CONFIGS_VERSION)?.responses {
        let (code, message) = (result.error_code, result.error_message);
        ensure!(code.is_none(), "configuring the group {group}: {code:?}, {message:?}");
    }
    Ok(group)
}
