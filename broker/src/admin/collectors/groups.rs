//! The groups that are coordinated here, and how far behind they are.
//!
//! A coordinator knows what its groups have committed. Where the partitions end is known by their
//! leaders: they're asked when somebody looks, as any client would ask them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use client::{Admin, Cluster, ClusterOptions, Endpoint, Isolation, Place};
use protocol::{ErrorCode, GroupId, Offset, TopicPartition, api::list_groups::ListGroupsRequest};
use tokio::{sync::OnceCell, time::timeout};
use tracing::{debug, error};

use crate::{admin::exposition::Exposition, api::Broker};

/// How many partitions are shown with a group's lag: the first by the group's name.
const LAGS_SHOWN_MAX: usize = 10_000;

/// How long the leaders may take. Without their answer no lag is shown, rather than a wrong one.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// What each state is called in Kafka's metrics.
const STATES: [(&str, &str); 6] = [
    ("Stable", "stable"),
    ("Empty", "empty"),
    ("PreparingRebalance", "preparingrebalance"),
    ("CompletingRebalance", "completingrebalance"),
    // Those of the consumer protocol, which Kafka counts elsewhere.
    ("Assigning", "assigning"),
    ("Reconciling", "reconciling"),
];

/// Finds the partitions' leaders. It stays connected from one look to the next.
#[derive(Debug, Default)]
pub(crate) struct Leaders(OnceCell<Admin>);

impl Leaders {
    /// Where partitions end.
    async fn ends(
        &self,
        broker: &Broker,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, Offset>, client::Error> {
        let admin = self.0.get_or_try_init(|| connect(broker)).await?;
        let places = partitions.into_iter().map(|partition| (partition, Place::End)).collect();
        let found = admin.list_offsets(&places, Isolation::ReadUncommitted).await?;
        Ok(found.into_iter().filter_map(|(at, found)| Some((at, found.offset?))).collect())
    }
}

/// Through this broker itself, by the listener for brokers.
async fn connect(broker: &Broker) -> Result<Admin, client::Error> {
    let listener = &broker.config.inter_broker_listener_name;
    let image = broker.cluster.metadata.owned_image();
    let own = image.brokers().get(broker.id()).and_then(|own| own.endpoint(listener));
    let bootstrap = own.map(|own| Endpoint { host: own.host.clone(), port: own.port });
    let bootstrap = bootstrap.ok_or_else(|| client::Error::Answer {
        subject: format!("broker {}", broker.id()).into(),
        code: ErrorCode::BrokerIdNotRegistered,
        message: None,
    })?;
    let doors = client::Doors {
        net: Arc::clone(&broker.doors.net),
        clock: Arc::clone(&broker.doors.clock),
        entropy: Arc::clone(&broker.doors.entropy),
    };
    let options = ClusterOptions { allow_auto_topic_creation: false, ..ClusterOptions::default() };
    Ok(Admin::new(Cluster::connect(doors, vec![bootstrap], options).await?))
}

/// The groups, as far as they are shown.
#[derive(Debug, Default)]
pub(super) struct Groups {
    by_state: BTreeMap<Arc<str>, u64>,
    lags: Vec<(GroupId, TopicPartition, i64)>,
}

impl Groups {
    pub(super) async fn of(broker: &Broker, leaders: &Leaders) -> Self {
        let mut groups = Self::default();
        let committed = groups.take_in(broker);
        let partitions: BTreeSet<_> = committed.iter().map(|(_, at, _)| at.clone()).collect();
        if partitions.is_empty() {
            return groups;
        }
        match timeout(ANSWER_WITHIN, leaders.ends(broker, partitions)).await {
            Ok(Ok(ends)) => {
                let lag = |(group, at, offset): (GroupId, TopicPartition, Offset)| {
                    let end = ends.get(&at)?;
                    Some((group, at, (end.0 - offset.0).max(0)))
                };
                groups.lags = committed.into_iter().filter_map(lag).collect();
            }
            Ok(Err(error)) => debug!(%error, "how far groups are behind isn't known"),
            Err(_) => debug!("how far groups are behind isn't known in time"),
        }
        groups
    }

    /// Counts the groups, and returns what they have committed of partitions that have a leader.
    fn take_in(&mut self, broker: &Broker) -> Vec<(GroupId, TopicPartition, Offset)> {
        let image = broker.cluster.metadata.owned_image();
        let has_leader = |at: &TopicPartition| {
            let topic = image.topics().get(at.topic.as_str());
            let partition = topic.and_then(|topic| topic.partition(at.partition));
            partition.is_some_and(|partition| partition.leader.is_some())
        };
        let mut committed = Vec::new();
        for coordinator in broker.groups.shards() {
            let listed = coordinator.serve(|shard, _| {
                let all = ListGroupsRequest::default();
                let groups: Vec<_> = shard.groups().list_groups(&all).collect();
                (groups, shard.view().clone())
            });
            // Another broker has the groups, or this one will know them soon.
            let Ok((listed, view)) = listed else { continue };
            for group in listed {
                *self.by_state.entry(group.group_state).or_default() += 1;
                for found in view.offsets_of(&group.group_id) {
                    match found {
                        Ok((at, value)) if has_leader(&at) => {
                            committed.push((group.group_id.clone(), at, value.offset));
                        }
                        Ok(_) => {}
                        Err(error) => error!(%error, "can't read what groups have committed"),
                    }
                }
            }
        }
        committed.sort();
        committed.truncate(LAGS_SHOWN_MAX);
        committed
    }

    pub(super) fn write(&self, page: &mut Exposition) {
        let name = "kafka_coordinator_group_groupmetadatamanager_numgroups";
        let all: u64 = self.by_state.values().sum();
        page.gauge(name, "Groups that this broker coordinates.").value(all);
        for (state, suffix) in STATES {
            let count = self.by_state.get(state).copied().unwrap_or_default();
            page.gauge(&format!("{name}{suffix}"), &format!("Those that are {state}."))
                .value(count);
        }
        let help = "Records that a group hasn't read yet, by what it has committed.";
        let mut lags = page.gauge("kafka_consumergroup_lag", help);
        for (group, at, lag) in &self.lags {
            lags.sample(
                &[
                    ("consumergroup", group.as_str()),
                    ("topic", at.topic.as_str()),
                    ("partition", &at.partition.to_string()),
                ],
                *lag,
            );
        }
    }
}
