//! Automatic topic creation (`auto.create.topics.enable`).
//!
//! Kafka responds with UNKNOWN_TOPIC_OR_PARTITION and creates the topic in the background. Ottla
//! waits up to [`WAIT_MAX`] for the creation, so the first response usually contains the topic.

use std::time::Duration;

use base::security::{Operation, Resource};
use metadata::{
    MetadataVersion, SCHEMAS_TOPIC,
    config::MIN_INSYNC_REPLICAS,
    replication::{FULL_REPLICATION_FACTOR, default_min_insync_replicas},
};
use protocol::{
    ErrorCode, Message, TopicName,
    api::create_topics::{
        CreatableTopic, CreatableTopicConfig, CreatableTopicResult, CreateTopicsRequest,
        CreateTopicsResponse,
    },
};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::transaction_access;
use crate::{
    api::{Broker, RequestContext},
    coordinators::{
        group::OFFSETS_TOPIC,
        internal_topics::TRANSACTIONS_TOPIC,
        share::{SHARE_STATE_TOPIC, share_version},
    },
};

/// How long a Metadata request waits for its topics to be created.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Creates each topic that is missing, has a valid name, and that the principal may describe and
/// create. The denials are audited when the response is built.
pub(crate) async fn create_missing(broker: &Broker, context: &RequestContext, names: &[TopicName]) {
    let is_allowed = |name: &&TopicName| {
        let may = |operation, resource| context.may_see(broker, operation, resource);
        let topic = Resource::Topic(name);
        may(Operation::Describe, topic)
            && (may(Operation::Create, Resource::Cluster) || may(Operation::Create, topic))
    };
    let mut missing: Vec<_> = {
        let image = broker.image();
        names
            .iter()
            .filter(|name| image.topics().get(name.as_str()).is_none())
            .filter(|name| metadata::validate_topic_name(name.as_str()).is_ok())
            .filter(|name| {
                name.as_str() != TRANSACTIONS_TOPIC || transaction_access::is_enabled(broker)
            })
            .filter(|name| name.as_str() != SHARE_STATE_TOPIC || share_version(&image) > 0)
            .filter(|name| is_for_clients(name))
            .filter(is_allowed)
            .cloned()
            .collect()
    };
    let reserved = Box::pin(broker.mirrors.reserved(&missing)).await;
    missing.retain(|name| !reserved.contains(name));
    if !missing.is_empty() {
        let topics = missing.iter().map(|name| topic_to_create(name, broker));
        create(broker, Some(context), topics.collect()).await;
    }
}

/// Whether a client's request may cause a topic's creation. A consumer that waits for the first dead
/// letter must not take the name of that topic.
pub(in crate::api) fn is_for_clients(name: &TopicName) -> bool {
    protocol::dead_letter_topic::spelled_source(name.as_str()).is_none()
}

/// Creates a coordinator's topic if it is missing. The broker requests it under its own principal:
/// a member of a group needs no right to create topics.
pub(in crate::api) async fn create_internal(broker: &Broker, name: &str) {
    if broker.image().topics().get(name).is_none() {
        create(broker, None, vec![topic_to_create(&name.into(), broker)]).await;
    }
}

/// Creates a coordinator's topic whenever a mirror needs it. Never returns.
pub(crate) async fn create_topics_for_mirrors(broker: std::sync::Arc<Broker>) {
    loop {
        for name in broker.mirrors.needed_topics().await {
            Box::pin(create_internal(&broker, name)).await;
        }
    }
}

/// Catches up with the controller if a coordinator's topic is missing. Another broker may have just
/// created it, and named this one as a coordinator.
pub(in crate::api) async fn await_internal(broker: &Broker, name: &str) {
    if broker.image().topics().get(name).is_none() {
        let _best_effort = broker.read_barrier.wait(Instant::now()).await;
    }
}

/// A topic with this broker's defaults, as in Kafka, or else with the cluster's. An internal topic has
/// its own settings, whichever request triggers its creation.
fn topic_to_create(name: &TopicName, broker: &Broker) -> CreatableTopic {
    let (config, image) = (&broker.config, broker.image());
    let factor = image.new_replication_factor(name.as_str(), &config.static_overrides);

    // The state of a coordinator needs two copies, even if the cluster's default for topics is 1. With
    // fewer than three replicas, an override would keep the minimum from rising as the topic grows.
    // A voter that has yet to register may turn out to be no broker.
    let is_full = factor.min(image.brokers().len()) >= FULL_REPLICATION_FACTOR;
    let min_isr = |configured: Option<i64>| match configured {
        Some(count) => Some(entry(MIN_INSYNC_REPLICAS, count)),
        None => is_full.then(|| entry(MIN_INSYNC_REPLICAS, default_min_insync_replicas(factor))),
    };

    let factor = i16::try_from(factor).unwrap_or(i16::MAX);
    let (num_partitions, configs) = match name.as_str() {
        OFFSETS_TOPIC => {
            let topic = &config.offsets_topic;
            (topic.partitions, coordinator_configs(topic.segment_bytes))
        }
        TRANSACTIONS_TOPIC => {
            let topic = &config.transactions.topic;
            let mut configs = coordinator_configs(topic.segment_bytes);
            configs.extend(min_isr(topic.min_insync_replicas));
            // An unclean election could reverse an outcome whose markers are already written.
            configs.push(entry("unclean.leader.election.enable", false));
            (topic.partitions, configs)
        }
        SHARE_STATE_TOPIC => {
            let share = &config.share;
            let mut configs = coordinator_configs(share.topic_segment_bytes);
            configs.extend(min_isr(share.topic_min_insync_replicas));
            // Kafka's default, which the largest state fits, even if the broker's own is lower.
            configs.push(entry("max.message.bytes", 1_048_588));
            (share.topic_partitions, configs)
        }
        SCHEMAS_TOPIC => {
            let configs = registry::topic_configs(factor).into_iter();
            let configs = configs.filter(|(key, _)| is_full || *key != MIN_INSYNC_REPLICAS);
            (1, configs.map(|(key, value)| entry(key, value)).collect())
        }
        _ => {
            return CreatableTopic {
                name: name.clone(),
                num_partitions: config.num_partitions,
                replication_factor: config.default_replication_factor,
                ..Default::default()
            };
        }
    };

    // A controller of release 0.4.0 would take `default.replication.factor` for an internal topic.
    let is_left_to_controller = image.metadata_version() >= MetadataVersion::CURRENT;
    let replication_factor = if is_left_to_controller { -1 } else { factor };
    let name = name.clone();
    CreatableTopic { name, num_partitions, replication_factor, configs, ..Default::default() }
}

/// Names the cause if the cluster has too few brokers for a coordinator's topic, since clients would
/// otherwise retry forever without a clue. `key` sets the topic's replication factor.
pub(in crate::api) fn lack_of_brokers(broker: &Broker, topic: &str, key: &str) -> Option<String> {
    let image = broker.image();
    let needed = image.configured_replication_factor(topic, &broker.config.static_overrides)?;
    let unfenced = image.brokers().unfenced().count();
    (unfenced < needed).then(|| {
        format!("{topic} needs {needed} brokers ({key}), but the number of unfenced brokers is {unfenced}")
    })
}

fn coordinator_configs(segment_bytes: i64) -> Vec<CreatableTopicConfig> {
    vec![
        entry("cleanup.policy", "compact"),
        // Overrides the broker default, so that batches are stored as the coordinator wrote them.
        entry("compression.type", "producer"),
        entry("segment.bytes", segment_bytes),
    ]
}

fn entry(name: &str, value: impl ToString) -> CreatableTopicConfig {
    CreatableTopicConfig { name: name.to_owned(), value: Some(value.to_string()) }
}

/// Sends a CreateTopics request for a client, or else for this broker, and waits up to [`WAIT_MAX`]
/// for the topics to appear in the image.
async fn create(broker: &Broker, client: Option<&RequestContext>, topics: Vec<CreatableTopic>) {
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let version = *CreateTopicsRequest::VERSIONS.end();
    let creation = async {
        let error_of = |response: &CreateTopicsResponse| {
            response.topics.first().map(|topic| topic.error_code).unwrap_or_default()
        };
        let response = match client {
            Some(client) => broker.forwarder.forward(client.requester(), &request, version).await,
            None => broker.forwarder.send_as_node(&request, error_of).await,
        };
        match response {
            Ok(response) => {
                let created = created(response);
                let all_visible = |image: &metadata::ClusterImage| {
                    created.iter().all(|name| image.topics().get(name.as_str()).is_some())
                };
                broker.cluster.metadata.wait_until(all_visible).await;
                if !created.is_empty() {
                    info!(topics = ?created, "auto-created topics");
                }
            }
            Err(error) => warn!(topics = ?names, %error, "automatic topic creation failed"),
        }
    };
    let _created_in_time = timeout(WAIT_MAX, creation).await;
}

/// The topics that now exist. Failures are logged, since the client's response has no field for
/// them.
fn created(response: CreateTopicsResponse) -> Vec<TopicName> {
    let mut created = Vec::new();
    for CreatableTopicResult { name, error_code, error_message, .. } in response.topics {
        match error_code {
            ErrorCode::None | ErrorCode::TopicAlreadyExists => created.push(name),
            // The controller logs throttling, at a bounded rate.
            ErrorCode::ThrottlingQuotaExceeded => {}
            error => {
                let reason = error_message.unwrap_or_default();
                warn!(topic = %name, %error, reason, "automatic topic creation failed");
            }
        }
    }
    created
}

/// Whether the principal has Create on the cluster, or else on the topic. Brokers trust a dead-letter
/// topic with their jobs, so for its name only Alter on the cluster counts, which a restore has.
pub(in crate::api) fn may_create(
    broker: &Broker,
    context: &RequestContext,
    name: &TopicName,
) -> bool {
    let on_cluster = if is_for_clients(name) { Operation::Create } else { Operation::Alter };
    context.may_see(broker, on_cluster, Resource::Cluster)
        || context.allows(broker, Operation::Create, Resource::Topic(name))
}
