//! The layout of the metadata tree, built from snapshot records.
//!
//! The records are not replayed into an image, because replay asserts their consistency and these
//! may come from the network.

use std::collections::BTreeMap;

use metadata::{
    LeaderRecoveryState, MetadataRecord, ResourceType,
    record::{
        AclRecord, ConfigRecord, FenceReason, LifeRecord, PartitionRecord, RegisterBrokerRecord,
        RemoteLogRecord, RemoteLogState,
    },
};
use protocol::{BrokerId, ScramMechanism, TopicId, TopicName, Uuid, quota::QuotaEntity};

use super::tree::Node;
use crate::{output::ids_cell, time::rfc3339};

type Configs = BTreeMap<String, Option<String>>;

/// Builds the root. `source` and `quorum` are not in the metadata log, so the caller supplies them.
pub(super) fn root(records: Vec<MetadataRecord>, source: Node, quorum: Node) -> Node {
    let (mut features, mut brokers, mut next_producer_id) = (Vec::new(), Vec::new(), None);
    let mut names: BTreeMap<TopicName, TopicId> = BTreeMap::new();
    let mut partitions: BTreeMap<TopicId, Vec<PartitionRecord>> = BTreeMap::new();
    let mut topic_configs: BTreeMap<String, Configs> = BTreeMap::new();
    let mut broker_configs: BTreeMap<String, Configs> = BTreeMap::new();
    let (mut group_configs, mut subscriptions) = (BTreeMap::new(), BTreeMap::new());
    let mut acls: BTreeMap<String, Vec<Node>> = BTreeMap::new();
    let mut quotas: BTreeMap<String, Vec<(String, Node)>> = BTreeMap::new();
    let mut users: BTreeMap<String, Vec<(&str, Node)>> = BTreeMap::new();
    let (mut remote_logs, mut own_life) = (Vec::new(), None);

    for record in records {
        match record {
            MetadataRecord::FeatureLevel(it) => features.push((it.name, Node::value(it.level))),
            MetadataRecord::RegisterBroker(it) => brokers.push((it.broker_id, broker(it))),
            MetadataRecord::Topic(it) => _ = names.insert(it.name, it.topic_id),
            MetadataRecord::Partition(it) => partitions.entry(it.topic_id).or_default().push(it),
            MetadataRecord::ScramCredential(it) => {
                let Some(mechanism) = ScramMechanism::from_code(it.mechanism) else { continue };
                let credential = Node::fields([("iterations", Node::value(it.iterations))]);
                users.entry(it.name).or_default().push((mechanism.name(), credential));
            }
            MetadataRecord::Acl(AclRecord(it)) => {
                acls.entry(it.principal.clone()).or_default().push(Node::value(it.to_string()));
            }
            MetadataRecord::ClientQuota(it) => {
                let entity = QuotaEntity::from_wire(&it.entity).unwrap_or_default();
                quotas.entry(entity.to_string()).or_default().push((it.key, Node::value(it.value)));
            }
            MetadataRecord::RemoteLog(it) => remote_logs.push(remote_log(it)),
            MetadataRecord::Life(it) => own_life = Some(("life", life(&it))),
            MetadataRecord::ProducerIds(it) => next_producer_id = Some(it.next_producer_id.0),
            MetadataRecord::Config(ConfigRecord { resource_type, resource_name, name, value }) => {
                let all = match ResourceType::from_code(resource_type) {
                    Some(ResourceType::Topic) => &mut topic_configs,
                    Some(ResourceType::Broker) => &mut broker_configs,
                    Some(ResourceType::Group) => &mut group_configs,
                    Some(ResourceType::ClientMetrics) => &mut subscriptions,
                    None => continue,
                };
                all.entry(resource_name).or_default().insert(name, value);
            }
            _ => {}
        }
    }

    let cluster_configs = broker_configs.remove("");
    let topics = names.iter().map(|(name, id)| {
        let own = partitions.remove(id).unwrap_or_default();
        (name, topic(*id, &own, topic_configs.get(name.as_str())))
    });
    let topics = Node::list(topics);
    let by_resource = |all: &BTreeMap<String, Configs>| {
        Node::list(all.iter().map(|(name, values)| (name, configs(Some(values)))))
    };
    let configs = Node::fields([
        ("cluster", configs(cluster_configs.as_ref())),
        ("brokers", by_resource(&broker_configs)),
        ("topics", by_resource(&topic_configs)),
        ("groups", by_resource(&group_configs)),
        ("client_metrics", by_resource(&subscriptions)),
    ]);
    let remote_logs = (!remote_logs.is_empty()).then(|| ("remote_logs", Node::list(remote_logs)));

    let fields = [
        ("source", source),
        ("features", Node::list(features)),
        ("quorum", quorum),
        ("brokers", Node::list(brokers)),
        ("topics", topics),
        ("topic_ids", Node::list(names.iter().map(|(name, id)| (id, Node::value(name.as_str()))))),
        ("configs", configs),
        ("users", Node::list(users.into_iter().map(|(name, own)| (name, Node::list(own))))),
        (
            "acls",
            Node::list(
                acls.into_iter().map(|(principal, own)| (principal, Node::list((1..).zip(own)))),
            ),
        ),
        ("quotas", Node::list(quotas.into_iter().map(|(entity, own)| (entity, Node::list(own))))),
        ("producer_ids", Node::fields([("next_block_start", Node::value(next_producer_id))])),
    ];
    Node::fields(fields.into_iter().chain(own_life).chain(remote_logs))
}

fn life(record: &LifeRecord) -> Node {
    let ancestors: Vec<_> =
        record.ancestors.iter().copied().filter(|id| *id != Uuid::ZERO).collect();
    Node::fields([
        ("id", Node::value(record.id.to_string())),
        ("origin", Node::value(record.origin.to_string())),
        ("began_at", Node::value(rfc3339(record.began_at.0))),
        ("ancestors", uuids(&ancestors)),
    ])
    .with_summary(format!("id={} {}", record.id, record.origin))
}

/// A remote log, named `TOPIC_ID.GENERATION`.
fn remote_log(record: RemoteLogRecord) -> (String, Node) {
    let state = match record.state {
        RemoteLogState::Active => "active",
        RemoteLogState::Trashed => "trashed",
        RemoteLogState::Deleting => "deleting",
        RemoteLogState::Deleted => "deleted",
    };
    let node = Node::fields([
        ("state", Node::value(state)),
        ("is_since_creation", Node::value(record.is_since_creation)),
        ("source", Node::value(record.source)),
        ("owned", Node::value(record.owned)),
        (
            "store_id",
            Node::value((record.store_id != Uuid::ZERO).then(|| record.store_id.to_string())),
        ),
    ]);
    (format!("{}.{}", record.topic_id, record.generation), node.with_summary(state.to_owned()))
}

fn broker(record: RegisterBrokerRecord) -> Node {
    let address = |host: &str, port: u16| client::Endpoint { host: host.to_owned(), port };
    let listeners = record.endpoints.iter();
    let listeners: Vec<_> =
        listeners.map(|it| (&it.name, address(&it.host, it.port).to_string())).collect();
    let reason = (record.fence_reason != FenceReason::Unknown).then_some(record.fence_reason);
    let state = match (record.fenced, reason, record.in_controlled_shutdown) {
        (true, Some(reason), _) => format!("fenced: {reason}"),
        (true, None, _) => "fenced".to_owned(),
        (false, _, true) => "in controlled shutdown".to_owned(),
        (false, _, false) => "active".to_owned(),
    };
    let first_address = listeners.first().map_or("-", |(_, address)| address.as_str());
    let summary = format!("{first_address} epoch={} {state}", record.broker_epoch);
    let features = record.features.iter().map(|feature| {
        (&feature.name, Node::value(format!("{}-{}", feature.min_level, feature.max_level)))
    });
    Node::fields([
        ("epoch", Node::value(record.broker_epoch.0)),
        ("incarnation_id", Node::value(record.incarnation_id.to_string())),
        ("fenced", Node::value(record.fenced)),
        ("fence_reason", Node::value(reason.map(|reason| reason.to_string()))),
        ("in_controlled_shutdown", Node::value(record.in_controlled_shutdown)),
        ("rack", Node::value(record.rack.clone())),
        ("listeners", Node::list(listeners.into_iter().map(|(name, at)| (name, Node::value(at))))),
        ("log_dirs", uuids(&record.log_dirs)),
        ("supported_features", Node::list(features)),
    ])
    .with_summary(summary)
}

fn topic(id: TopicId, partitions: &[PartitionRecord], overrides: Option<&Configs>) -> Node {
    let offline = partitions.iter().filter(|it| it.leader.0 < 0).count();
    let offline = if offline > 0 { format!(" offline={offline}") } else { String::new() };
    Node::fields([
        ("id", Node::value(id.to_string())),
        ("partitions", Node::list(partitions.iter().map(|it| (it.partition, partition(it))))),
        ("configs", configs(overrides)),
    ])
    .with_summary(format!("id={id} partitions={}{offline}", partitions.len()))
}

fn partition(record: &PartitionRecord) -> Node {
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let leader = Some(record.leader.0).filter(|id| *id >= 0);
    let summary = format!(
        "leader={} leader_epoch={} replicas={} isr={} elr={}",
        leader.map_or_else(|| "none".to_owned(), |id| id.to_string()),
        record.leader_epoch,
        ids_cell(&ids(&record.replicas)),
        ids_cell(&ids(&record.isr)),
        ids_cell(&ids(&record.elr)),
    );
    let recovery = match record.leader_recovery_state {
        LeaderRecoveryState::Recovered => "recovered",
        LeaderRecoveryState::Recovering => "recovering",
    };
    let damage = record.damage.iter().map(|it| format!("broker {}: {it}", it.broker));
    let damage =
        (!record.damage.is_empty()).then(|| ("damage", Node::value(Vec::from_iter(damage))));
    let fields = [
        ("leader", Node::value(leader)),
        ("leader_epoch", Node::value(record.leader_epoch.0)),
        ("partition_epoch", Node::value(record.partition_epoch.0)),
        ("replicas", Node::value(ids(&record.replicas))),
        ("isr", Node::value(ids(&record.isr))),
        ("elr", Node::value(ids(&record.elr))),
        ("last_known_elr", Node::value(ids(&record.last_known_elr))),
        ("directories", uuids(&record.directories)),
        ("leader_recovery_state", Node::value(recovery)),
    ];
    Node::fields(fields.into_iter().chain(damage)).with_summary(summary)
}

fn configs(values: Option<&Configs>) -> Node {
    let values = values.into_iter().flatten();
    Node::list(values.map(|(key, value)| (key, value.as_deref().map_or(Node::Hidden, Node::value))))
}

fn uuids(ids: &[Uuid]) -> Node {
    Node::value(ids.iter().map(Uuid::to_string).collect::<Vec<_>>())
}
