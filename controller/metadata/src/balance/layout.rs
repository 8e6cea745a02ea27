//! The planner's input. The controller builds it from its image, and the commands from Kafka's
//! admin APIs.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, PartitionIndex, TopicName};

use crate::{ClusterImage, DiskUsage, Topic};

/// The brokers of a cluster, and where its replicas are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The brokers. An id that only replica lists name counts as [`BrokerState::Down`].
    pub brokers: BTreeMap<BrokerId, BrokerLayout>,
    /// The partitions of each topic.
    pub topics: BTreeMap<TopicName, Vec<PartitionLayout>>,
    /// See [`ClusterImage::topics_to_grow`].
    pub topics_to_grow: BTreeMap<TopicName, usize>,
}

/// One broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerLayout {
    /// `broker.rack`; `None` also if it is unknown.
    pub rack: Option<String>,
    /// Whether the broker may gain or must lose replicas.
    pub state: BrokerState,
    /// The bytes that the broker can still store; `None` if unknown.
    pub free_bytes: Option<u64>,
}

/// A broker's part in a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BrokerState {
    /// Gains and loses replicas and leaderships.
    Open,
    /// Gains nothing, and loses only the excess over the other brokers.
    Cordoned,
    /// Expected back. Its partitions change only to replace a leaving broker.
    #[default]
    Down,
    /// Loses all replicas, whether it is up or not.
    Leaving,
}

/// One partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionLayout {
    /// The partition's number.
    pub index: PartitionIndex,
    /// The replicas, or the target of the reassignment in progress. The preferred leader is first.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas. Empty if the partition has no leader.
    pub isr: Vec<BrokerId>,
    /// Whether a reassignment is in progress. The planner counts it as done, and leaves it alone.
    pub is_reassigning: bool,
    /// The size of the leader's log; 0 if unknown.
    pub bytes: u64,
}

impl Layout {
    /// The layout of an image, in which the brokers of `leaving` are to lose their replicas.
    #[must_use]
    pub fn of(image: &ClusterImage, usage: &DiskUsage, leaving: &BTreeSet<BrokerId>) -> Self {
        let mut brokers = BTreeMap::new();
        for broker in image.brokers().iter() {
            let state = if !broker.is_active() {
                BrokerState::Down
            } else if image.is_cordoned(broker.id) || !broker.slow_log_dirs.is_empty() {
                BrokerState::Cordoned
            } else {
                BrokerState::Open
            };
            let free_bytes = usage.free_bytes.get(&broker.id).copied();
            brokers
                .insert(broker.id, BrokerLayout { rack: broker.rack.clone(), state, free_bytes });
        }
        for id in leaving {
            brokers.entry(*id).or_default().state = BrokerState::Leaving;
        }
        let topics = image.topics().iter();
        let topics = topics.map(|topic| (topic.name.clone(), partitions(topic, usage))).collect();
        Self { brokers, topics, topics_to_grow: image.topics_to_grow() }
    }
}

fn partitions(topic: &Topic, usage: &DiskUsage) -> Vec<PartitionLayout> {
    let partitions = topic.partitions().map(|(index, partition)| PartitionLayout {
        index,
        replicas: partition.target_replicas().collect(),
        isr: if partition.leader.is_some() { partition.isr.clone() } else { Vec::new() },
        is_reassigning: partition.is_reassigning(),
        bytes: usage.partition_bytes.get(&(topic.id, index)).copied().unwrap_or(0),
    });
    partitions.collect()
}
