//! Reads the planner's input from a cluster. Only DescribeBalancer is Ottla's own, and optional.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{Admin, Cluster, admin::PartitionReassignment, metadata_cache::Topic};
use controller::join::join_all;
use metadata::balance::{BrokerLayout, BrokerState, Layout, PartitionLayout};
use protocol::{
    BrokerId, ErrorCode, TopicPartition,
    api::{
        describe_balancer::{BalancerBroker, DescribeBalancerRequest, DescribeBalancerResponse},
        describe_cluster::DescribeClusterBroker,
    },
};

use super::log_dirs::LogDirs;
use crate::{
    Error,
    cluster::current::{describe_cluster, no_active_controller},
};

/// How long a broker may take to accept a connection, and to describe all its replicas.
const DESCRIBE_TIME_MAX: Duration = Duration::from_secs(4);

pub(in crate::cluster) type Reassignments = BTreeMap<TopicPartition, PartitionReassignment>;

/// A cluster at one time.
pub(in crate::cluster) struct Survey {
    pub cluster: Cluster,
    pub layout: Layout,
    pub registered: Vec<DescribeClusterBroker>,
    pub reassignments: Reassignments,
    /// The unfenced brokers that did not describe their log directories, with the cause.
    pub unreachable: Vec<(BrokerId, String)>,
    pub is_ottla: bool,
}

impl Survey {
    pub(in crate::cluster) async fn of(cluster: Cluster) -> Result<Self, Error> {
        crate::access::require_all_topics(&cluster).await?;
        let admin = Admin::new(cluster.clone());
        // Metadata does not tell a moving partition from one with more replicas, so the
        // reassignments are listed before and after it.
        let mut reassignments = admin.list_partition_reassignments(None).await?;
        let registered = current_brokers(&cluster).await?;
        let topics = admin.list_topics().await?;
        reassignments.extend(admin.list_partition_reassignments(None).await?);
        let balancer = describe_balancer(&cluster).await?;

        let env = cluster.env();
        let unfenced = registered.iter().filter(|broker| !broker.is_fenced);
        let described = unfenced.map(|broker| async move {
            (broker.broker_id, LogDirs::of(env, broker, None, DESCRIBE_TIME_MAX).await)
        });
        let (mut dirs, mut unreachable) = (BTreeMap::new(), Vec::new());
        for (id, result) in join_all(described).await {
            match result {
                Ok(described) => dirs.extend([(id, described)]),
                Err(cause) => unreachable.push((id, cause)),
            }
        }
        let brokers = registered.iter().map(|broker| {
            let id = broker.broker_id;
            let known = balancer.iter().flat_map(|it| &it.brokers).find(|it| it.broker_id == id);
            (id, broker_layout(broker, dirs.get(&id), known))
        });
        let partitions = |topic: &Arc<Topic>| partitions(topic, &reassignments, &dirs);
        let topics = topics.iter().map(|topic| (topic.name.clone(), partitions(topic)));
        let to_grow = balancer.iter().flat_map(|it| &it.topics_to_grow);
        let topics_to_grow = to_grow
            .map(|it| (it.topic.clone(), it.replication_factor.try_into().unwrap_or(0)))
            .collect();
        let layout =
            Layout { brokers: brokers.collect(), topics: topics.collect(), topics_to_grow };
        let is_ottla = balancer.is_some();
        Ok(Self { cluster, layout, registered, reassignments, unreachable, is_ottla })
    }

    pub(in crate::cluster) fn broker(&self, id: BrokerId) -> Option<&DescribeClusterBroker> {
        self.registered.iter().find(|broker| broker.broker_id == id)
    }
}

/// The registered brokers. Afterwards, the metadata of the connected Ottla broker is current.
pub(super) async fn current_brokers(
    cluster: &Cluster,
) -> Result<Vec<DescribeClusterBroker>, Error> {
    let described = describe_cluster(cluster, true).await?;
    if described.is_stale { Err(no_active_controller()) } else { Ok(described.brokers) }
}

/// The balancer's state. `None` if the cluster has no balancer.
pub(in crate::cluster) async fn describe_balancer(
    cluster: &Cluster,
) -> Result<Option<DescribeBalancerResponse>, client::Error> {
    let request = DescribeBalancerRequest { include_brokers: true };
    match cluster.any().await?.call(&request).await {
        Ok(response) => match response.error_code {
            ErrorCode::None => Ok(Some(response)),
            ErrorCode::UnsupportedVersion => Ok(None),
            code => Err(client::Error::Answer {
                subject: "DescribeBalancer".into(),
                code,
                message: None,
            }),
        },
        Err(client::Error::UnsupportedVersion { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

fn broker_layout(
    broker: &DescribeClusterBroker,
    dirs: Option<&LogDirs>,
    known: Option<&BalancerBroker>,
) -> BrokerLayout {
    let state = match dirs {
        Some(_) if known.is_some_and(|it| !it.is_active) => BrokerState::Down,
        Some(dirs) if dirs.is_cordoned || known.is_some_and(|it| it.is_cordoned || it.is_slow) => {
            BrokerState::Cordoned
        }
        Some(_) => BrokerState::Open,
        None => BrokerState::Down,
    };
    // The controller's figure excludes the reserve, and the broker's is more recent.
    let reported = known.and_then(|it| u64::try_from(it.free_bytes).ok());
    let free_bytes = reported.into_iter().chain(dirs.and_then(|it| it.free_bytes)).min();
    BrokerLayout { rack: broker.rack.clone(), state, free_bytes }
}

fn partitions(
    topic: &Topic,
    reassignments: &Reassignments,
    dirs: &BTreeMap<BrokerId, LogDirs>,
) -> Vec<PartitionLayout> {
    let partitions = topic.partitions.iter().map(|(&index, partition)| {
        let name = TopicPartition { topic: topic.name.clone(), partition: index };
        let moving = reassignments.get(&name);
        let size = |id: &BrokerId| dirs.get(id)?.sizes.get(&name).copied();
        PartitionLayout {
            index,
            replicas: moving
                .map_or_else(|| partition.replicas.clone(), |it| it.target_replicas().collect()),
            isr: if partition.leader.is_some() { partition.isr.clone() } else { Vec::new() },
            is_reassigning: moving.is_some(),
            bytes: partition.replicas.iter().filter_map(size).max().unwrap_or(0),
        }
    });
    partitions.collect()
}
