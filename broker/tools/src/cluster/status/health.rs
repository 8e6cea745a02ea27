//! Finds offline, under-min-ISR and under-replicated partitions from Metadata and DescribeConfigs
//! responses.

use std::{collections::BTreeMap, sync::Arc};

use client::metadata_cache::{Partition, Topic};
use metadata::health::ReplicationState as State;
use protocol::{
    BrokerId, TopicName,
    api::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
    },
};
use serde::Serialize;

use crate::{
    output::{Table, ids_cell, optional_cell},
    reassignments::{Reassignments, numbers},
};

/// The maximum number of topics in one DescribeConfigs request.
pub(super) const TOPICS_PER_REQUEST: usize = 500;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The `resource_type` of a topic.
const RESOURCE_TYPE_TOPIC: i8 = 2;

/// `min.insync.replicas` by topic.
pub(super) type MinIsrByTopic = BTreeMap<TopicName, usize>;

/// Partition counts by state, and by broker.
#[derive(Debug, Default)]
pub(super) struct Health {
    pub(super) partitions: usize,
    pub(super) under_replicated: usize,
    pub(super) under_min_isr: usize,
    pub(super) offline: usize,
    pub(super) reassigning: usize,
    pub(super) by_broker: BTreeMap<BrokerId, Load>,
    /// The degraded partitions, the worst first.
    pub(super) degraded: Vec<DegradedPartition>,
}

/// A broker's leader and replica counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) leaders: usize,
    pub(super) replicas: usize,
    pub(super) out_of_sync: usize,
}

/// A degraded partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct DegradedPartition {
    topic: String,
    partition: i32,
    state: State,
    leader: Option<i32>,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    min_insync_replicas: Option<usize>,
}

impl Health {
    pub(super) fn of(
        topics: &[Arc<Topic>],
        minimums: &MinIsrByTopic,
        reassignments: &Reassignments,
    ) -> Self {
        let mut health = Self::default();
        for topic in topics {
            let minimum = minimums.get(&topic.name).copied();
            for (index, partition) in &topic.partitions {
                let adding = reassignments.adding(&topic.name, *index, partition);
                let is_moving =
                    reassignments.get(&topic.name, *index, &partition.replicas).is_some();
                health.reassigning += usize::from(is_moving);
                health.count(partition, adding);
                let replication_factor = partition.replicas.len().saturating_sub(adding.len());
                let (has_leader, isr) = (partition.leader.is_some(), partition.isr.len());
                let state = State::of(has_leader, isr, replication_factor, minimum.unwrap_or(1));
                // As in Kafka's metrics, which the leader reports: an offline partition counts only
                // as offline.
                match state {
                    State::Healthy => continue,
                    State::Offline => health.offline += 1,
                    State::UnderMinIsr => {
                        health.under_min_isr += 1;
                        health.under_replicated += usize::from(isr < replication_factor);
                    }
                    State::UnderReplicated => health.under_replicated += 1,
                }
                health.degraded.push(DegradedPartition {
                    topic: topic.name.to_string(),
                    partition: index.0,
                    state,
                    leader: partition.leader.map(|id| id.0),
                    replicas: numbers(&partition.replicas),
                    isr: numbers(&partition.isr),
                    min_insync_replicas: minimum,
                });
            }
        }
        health.degraded.sort_by(|a, b| {
            (a.state, &a.topic, a.partition).cmp(&(b.state, &b.topic, b.partition))
        });
        health
    }

    fn count(&mut self, partition: &Partition, adding: &[BrokerId]) {
        self.partitions += 1;
        for id in &partition.replicas {
            let load = self.by_broker.entry(*id).or_default();
            load.replicas += 1;
            load.leaders += usize::from(partition.leader == Some(*id));
            load.out_of_sync += usize::from(!partition.isr.contains(id) && !adding.contains(id));
        }
    }

    /// The most degraded partitions.
    pub(super) fn worst(&self, limit: usize) -> Vec<DegradedPartition> {
        self.degraded.iter().take(limit).cloned().collect()
    }
}

/// A request for `min.insync.replicas` of these topics.
pub(super) fn request(topics: &[Arc<Topic>]) -> DescribeConfigsRequest {
    let resource = |topic: &Arc<Topic>| DescribeConfigsResource {
        resource_type: RESOURCE_TYPE_TOPIC,
        resource_name: topic.name.to_string(),
        configuration_keys: Some(vec![MIN_INSYNC_REPLICAS.to_owned()]),
    };
    DescribeConfigsRequest {
        resources: topics.iter().map(resource).collect(),
        ..DescribeConfigsRequest::default()
    }
}

/// Reads `min.insync.replicas` from the response. A topic that was deleted meanwhile is omitted.
pub(super) fn parse_min_isr(response: DescribeConfigsResponse) -> MinIsrByTopic {
    let minimum = |result: &protocol::api::describe_configs::DescribeConfigsResult| {
        let mut configs = result.configs.iter();
        let config = configs.find(|config| config.name == MIN_INSYNC_REPLICAS)?;
        config.value.as_ref()?.parse().ok()
    };
    let results = response.results.iter();
    results
        .filter_map(|result| {
            Some((TopicName::from(result.resource_name.as_str()), minimum(result)?))
        })
        .collect()
}

pub(super) fn table(degraded: &[DegradedPartition]) -> Table {
    let mut table = Table::new(["PARTITION", "STATE", "LEADER", "REPLICAS", "ISR", "MIN"]);
    for partition in degraded {
        table.row([
            format!("{}-{}", partition.topic, partition.partition),
            serde_json::json!(partition.state).as_str().unwrap_or_default().to_owned(),
            partition.leader.map_or_else(|| "none".to_owned(), |id| id.to_string()),
            ids_cell(&partition.replicas),
            ids_cell(&partition.isr),
            optional_cell(partition.min_insync_replicas),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, PartitionIndex};

    use super::*;

    fn partition(leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> Partition {
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
        Partition {
            leader: leader.map(BrokerId),
            leader_epoch: LeaderEpoch(0),
            replicas: ids(replicas),
            isr: ids(isr),
            offline_replicas: Vec::new(),
        }
    }

    #[test]
    fn degraded_partitions_are_ordered_and_counted_as_in_kafka() {
        let partitions = [
            partition(Some(1), &[1, 2, 3], &[1, 2, 3]),
            partition(Some(1), &[1, 2, 3], &[1, 2]),
            partition(Some(2), &[2, 1, 3], &[2]),
            partition(None, &[3, 1, 2], &[]),
            // The effective minimum ISR is capped at the replication factor.
            partition(Some(1), &[1], &[1]),
        ];
        let topic = Arc::new(Topic {
            name: "t".into(),
            id: None,
            is_internal: false,
            partitions: (0..).map(PartitionIndex).zip(partitions).collect(),
        });
        let health = Health::of(&[topic], &[("t".into(), 2)].into(), &Reassignments::default());
        let worst: Vec<_> =
            health.worst(9).iter().map(|degraded| (degraded.partition, degraded.state)).collect();
        assert_eq!(
            worst,
            [(3, State::Offline), (2, State::UnderMinIsr), (1, State::UnderReplicated)]
        );
        assert_eq!((health.partitions, health.offline), (5, 1));
        assert_eq!((health.under_replicated, health.under_min_isr), (2, 1));
        let first = Load { leaders: 3, replicas: 5, out_of_sync: 2 };
        assert_eq!(health.by_broker[&BrokerId(1)], first);
        assert_eq!(health.worst(1).len(), 1);
    }
}
