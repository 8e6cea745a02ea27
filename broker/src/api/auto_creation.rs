//! Automatic topic creation (`auto.create.topics.enable`).
//!
//! Kafka responds with UNKNOWN_TOPIC_OR_PARTITION and creates the topic in the background. Ottla
//! waits up to [`WAIT_MAX`] for the creation, so the first response usually contains the topic.

use std::time::Duration;

use protocol::{
    ErrorCode, Message, TopicName,
    api::create_topics::{
        CreatableTopic, CreatableTopicConfig, CreatableTopicResult, CreateTopicsRequest,
        CreateTopicsResponse,
    },
};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::{
    api::{Broker, RequestContext, transaction_access},
    config::BrokerConfig,
    coordinators::{group::OFFSETS_TOPIC, internal_topics::TRANSACTIONS_TOPIC},
    security::{Operation, Resource},
};

/// How long a Metadata request waits for its topics to be created.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Creates each topic that is missing, has a valid name, and that the principal may create.
pub(crate) async fn create_missing(broker: &Broker, context: &RequestContext, names: &[TopicName]) {
    let missing: Vec<_> = {
        let image = broker.image();
        names
            .iter()
            .filter(|name| image.topics().get(name.as_str()).is_none())
            .filter(|name| metadata::validate_topic_name(name.as_str()).is_ok())
            .filter(|name| {
                name.as_str() != TRANSACTIONS_TOPIC || transaction_access::is_enabled(broker)
            })
            .filter(|name| may_create(broker, context, name))
            .map(|name| topic_to_create(name, &broker.config))
            .collect()
    };
    if !missing.is_empty() {
        create(broker, context, missing).await;
    }
}

/// Creates a coordinator's topic if it is missing.
pub(super) async fn create_internal(broker: &Broker, context: &RequestContext, name: &str) {
    if broker.image().topics().get(name).is_none() {
        create(broker, context, vec![topic_to_create(&name.into(), &broker.config)]).await;
    }
}

/// A topic with this broker's defaults, as in Kafka: the controller's configuration may not set
/// them. An internal topic has its own settings, whichever request triggers its creation.
pub(super) fn topic_to_create(name: &TopicName, config: &BrokerConfig) -> CreatableTopic {
    let (num_partitions, replication_factor, configs) = match name.as_str() {
        OFFSETS_TOPIC => {
            let topic = &config.offsets_topic;
            (topic.partitions, topic.replication_factor, coordinator_configs(topic.segment_bytes))
        }
        TRANSACTIONS_TOPIC => {
            let topic = &config.transactions.topic;
            let mut configs = coordinator_configs(topic.segment_bytes);
            configs.push(entry("min.insync.replicas", topic.min_insync_replicas));
            // An unclean election could reverse an outcome whose markers are already written.
            configs.push(entry("unclean.leader.election.enable", false));
            (topic.partitions, topic.replication_factor, configs)
        }
        _ => (config.num_partitions, config.default_replication_factor, Vec::new()),
    };
    let name = name.clone();
    CreatableTopic { name, num_partitions, replication_factor, configs, ..Default::default() }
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

/// Forwards a CreateTopics request, and waits up to [`WAIT_MAX`] for the topics to appear in the
/// image.
async fn create(broker: &Broker, context: &RequestContext, topics: Vec<CreatableTopic>) {
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let version = *CreateTopicsRequest::VERSIONS.end();
    let creation = async {
        match broker.forwarder.forward(context.requester(), &request, version).await {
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
            error => {
                let reason = error_message.unwrap_or_default();
                warn!(topic = %name, %error, reason, "automatic topic creation failed");
            }
        }
    }
    created
}

fn may_create(broker: &Broker, context: &RequestContext, name: &TopicName) -> bool {
    [Resource::Cluster, Resource::Topic(name)]
        .into_iter()
        .any(|resource| context.allows(broker, Operation::Create, resource))
}
