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
    api::{Broker, RequestContext},
    config::{BrokerConfig, OffsetsTopic},
    coordinators::group::OFFSETS_TOPIC,
    security::{Operation, Resource},
};

/// How long a Metadata request waits for its topics to be created.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Reserved for the transaction coordinator, so it is never created as an ordinary topic.
const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Creates each topic that is missing, has a valid name, and that the principal may create.
pub(crate) async fn create_missing(broker: &Broker, context: &RequestContext, names: &[TopicName]) {
    let missing: Vec<_> = {
        let image = broker.image();
        names
            .iter()
            .filter(|name| image.topics().get(name.as_str()).is_none())
            .filter(|name| metadata::validate_topic_name(name.as_str()).is_ok())
            .filter(|name| name.as_str() != TRANSACTIONS_TOPIC)
            .filter(|name| may_create(broker, context, name))
            .map(|name| match name.as_str() {
                // The offsets topic has the same configuration whichever request triggers its
                // creation.
                OFFSETS_TOPIC => offsets_topic(&broker.config.offsets_topic),
                _ => ordinary_topic(name, &broker.config),
            })
            .collect()
    };
    if !missing.is_empty() {
        create(broker, context, missing).await;
    }
}

/// A topic with this broker's defaults, as in Kafka: the controller's configuration may not set
/// them.
fn ordinary_topic(name: &TopicName, config: &BrokerConfig) -> CreatableTopic {
    CreatableTopic {
        name: name.clone(),
        num_partitions: config.num_partitions,
        replication_factor: config.default_replication_factor,
        ..CreatableTopic::default()
    }
}

/// Creates `__consumer_offsets`.
pub(crate) async fn create_offsets_topic(broker: &Broker, context: &RequestContext) {
    create(broker, context, vec![offsets_topic(&broker.config.offsets_topic)]).await;
}

fn offsets_topic(config: &OffsetsTopic) -> CreatableTopic {
    let entry = |name: &str, value: String| CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value),
    };
    CreatableTopic {
        name: TopicName::from(OFFSETS_TOPIC),
        num_partitions: config.partitions,
        replication_factor: config.replication_factor,
        configs: vec![
            entry("cleanup.policy", "compact".to_owned()),
            // Overrides the broker default, so that batches are stored as the coordinator wrote
            // them.
            entry("compression.type", "producer".to_owned()),
            entry("segment.bytes", config.segment_bytes.to_string()),
        ],
        ..CreatableTopic::default()
    }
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
        .any(|resource| broker.authorize(context, Operation::Create, resource))
}
