//! Topics that come into being because somebody asked for them (`auto.create.topics.enable`).
//!
//! Kafka answers UNKNOWN_TOPIC_OR_PARTITION and creates the topic behind the client's back. Here the
//! creation is awaited, within a bound: then the first answer already has the topic.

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

/// Where Kafka keeps transactions. As an ordinary topic it would be in their way one day.
const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Creates those of the topics that don't exist, may exist, and may be created by this principal.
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
                // Whoever asks for it first, it's the same.
                OFFSETS_TOPIC => offsets_topic(&broker.config.offsets_topic),
                _ => ordinary_topic(name, &broker.config),
            })
            .collect()
    };
    if !missing.is_empty() {
        create(broker, context, missing).await;
    }
}

/// One by this broker's defaults, as with Kafka: a controller's file may have none.
fn ordinary_topic(name: &TopicName, config: &BrokerConfig) -> CreatableTopic {
    CreatableTopic {
        name: name.clone(),
        num_partitions: config.num_partitions,
        replication_factor: config.default_replication_factor,
        ..CreatableTopic::default()
    }
}

/// Creates the topic that holds what groups have committed.
pub(crate) async fn create_offsets_topic(broker: &Broker, context: &RequestContext) {
    create(broker, context, vec![offsets_topic(&broker.config.offsets_topic)]).await;
}

fn offsets_topic(config: &OffsetsTopic) -> CreatableTopic {
    let set = |name: &str, value: String| CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value),
    };
    CreatableTopic {
        name: TopicName::from(OFFSETS_TOPIC),
        num_partitions: config.partitions,
        replication_factor: config.replication_factor,
        configs: vec![
            set("cleanup.policy", "compact".to_owned()),
            // Whatever the brokers' default is: a batch is stored as its coordinator wrote it.
            set("compression.type", "producer".to_owned()),
            set("segment.bytes", config.segment_bytes.to_string()),
        ],
        ..CreatableTopic::default()
    }
}

/// Has topics created, and waits for a moment until they are there.
async fn create(broker: &Broker, context: &RequestContext, topics: Vec<CreatableTopic>) {
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let version = *CreateTopicsRequest::VERSIONS.end();
    let creation = async {
        match broker.forwarder.forward(context.requester(), &request, version).await {
            Ok(response) => {
                let created = created(response);
                let all = |image: &metadata::ClusterImage| {
                    created.iter().all(|name| image.topics().get(name.as_str()).is_some())
                };
                broker.cluster.metadata.wait_until(all).await;
                if !created.is_empty() {
                    info!(topics = ?created, "created on demand");
                }
            }
            Err(error) => warn!(topics = ?names, %error, "could not be created on demand"),
        }
    };
    let _created_in_time = timeout(WAIT_MAX, creation).await;
}

/// Those that are there now. Why others aren't, the answer to their client has no place for.
fn created(response: CreateTopicsResponse) -> Vec<TopicName> {
    let mut created = Vec::new();
    for CreatableTopicResult { name, error_code, error_message, .. } in response.topics {
        match error_code {
            ErrorCode::None | ErrorCode::TopicAlreadyExists => created.push(name),
            error => {
                let reason = error_message.unwrap_or_default();
                warn!(topic = %name, %error, reason, "could not be created on demand");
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
