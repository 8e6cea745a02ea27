//! DescribeConfigs: the configuration of a topic, a group, a client metrics subscription or this
//! broker, with the source of each value, or this node's log levels. A controller listener responds
//! from the controller's image.
//!
//! A broker's response includes every change acknowledged before the request arrived, whichever broker
//! forwarded it. If no active controller is reachable, the broker responds from its local image, as
//! Kafka does: operators need the configuration most during an outage.

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::{
    ClusterImage, ConfigResource, ResourceType,
    config::{ConfigEntry, Layers, Overrides, describe_group, describe_subscription},
    replication,
};
use base::{
    config::{describe_broker, describe_cluster_default, group_layers, to_wire, topic_config},
    network::ListenerKind,
    runtime::offload::{self, Lane},
    security::Operation,
};
use protocol::{
    BrokerId, ErrorCode,
    api::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
        DescribeConfigsResponse, DescribeConfigsResult, RESOURCE_BROKER, RESOURCE_BROKER_LOGGER,
        RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
    },
    bug,
};
use tokio::time::Instant;

use super::shared::{broker_loggers, config_access};
use crate::api::{Broker, RequestContext};

/// The limit on the groups and subscriptions in one request. Any name is valid for them, and each
/// result is a hundred times larger than its entry in the request.
const NAMED_RESOURCES_MAX: usize = 10_000;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let reads_metadata = context.connection.kind == ListenerKind::Broker
        && request.resources.iter().any(|it| it.resource_type != RESOURCE_BROKER_LOGGER);
    if reads_metadata && !bug!(DescribeConfigsSkipsReadBarrier) {
        let _is_current = broker.read_barrier.wait(Instant::now()).await;
    }

    offload::leave_worker(Lane::Listings).await;
    // Duplicates are skipped: a result is much larger than its entry in the request.
    let mut seen = BTreeSet::new();
    let mut named = 0;
    let results = request
        .resources
        .iter()
        .filter(|resource| seen.insert(dedup_key(resource)))
        .map(|resource| {
            let is_named =
                matches!(resource.resource_type, RESOURCE_GROUP | RESOURCE_CLIENT_METRICS);
            named += usize::from(is_named);
            let described = match is_named && named > NAMED_RESOURCES_MAX {
                true => Err((ErrorCode::InvalidRequest, "Too many resources".to_owned())),
                false => describe(&broker, &context, resource, &request),
            };
            let (error_code, error_message, entries) = match described {
                Ok(entries) => (ErrorCode::None, None, entries),
                // Without a message, a client shows its own text for the code.
                Err((error, text)) => (error, Some(text).filter(|it| !it.is_empty()), Vec::new()),
            };
            // An empty key list selects all keys, as null does.
            let keys: BTreeSet<_> = resource.configuration_keys.iter().flatten().collect();
            let is_requested = |entry: &DescribeConfigsResourceResult| {
                keys.is_empty() || keys.contains(&entry.name)
            };
            DescribeConfigsResult {
                error_code,
                error_message,
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                configs: entries.into_iter().filter(is_requested).collect(),
            }
        })
        .collect();
    DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() }
}

/// The key for detecting duplicates. A broker id is parsed, since it has several spellings.
fn dedup_key(resource: &DescribeConfigsResource) -> (i8, Option<i32>, &str) {
    let name = resource.resource_name.as_str();
    let is_broker = matches!(resource.resource_type, RESOURCE_BROKER | RESOURCE_BROKER_LOGGER);
    match name.parse() {
        Ok(id) if is_broker => (resource.resource_type, Some(id), ""),
        _ => (resource.resource_type, None, name),
    }
}

type DescribeError = (ErrorCode, String);

fn describe(
    broker: &Broker,
    context: &RequestContext,
    resource: &DescribeConfigsResource,
    request: &DescribeConfigsRequest,
) -> Result<Vec<DescribeConfigsResourceResult>, DescribeError> {
    let name = resource.resource_name.as_str();
    let id = (resource.resource_type, name);
    config_access::authorize(broker, context, Operation::DescribeConfigs, id)
        .map_err(|error| (error, String::new()))?;
    if resource.resource_type == RESOURCE_BROKER_LOGGER {
        return broker_loggers::describe(broker, name);
    }

    // A node without the broker role publishes no image of its own.
    let image = match (context.connection.kind, broker.controller()) {
        (ListenerKind::Controller, Ok(controller)) => controller.image(),
        _ => Arc::clone(&broker.image()),
    };
    let entries = match ResourceType::from_code(resource.resource_type) {
        Some(ResourceType::Topic) => describe_topic_resource(broker, &image, name),
        Some(ResourceType::Broker) => describe_broker_resource(broker, &image, name),
        Some(ResourceType::Group) => describe_group_resource(broker, &image, name),
        Some(ResourceType::ClientMetrics) => describe_subscription_resource(&image, name),
        None => {
            let message = format!("Unsupported resource type: {}", resource.resource_type);
            Err((ErrorCode::InvalidRequest, message))
        }
    };
    Ok(entries?.into_iter().map(|entry| to_wire(entry, request)).collect())
}

fn describe_topic_resource(
    broker: &Broker,
    image: &ClusterImage,
    name: &str,
) -> Result<Vec<ConfigEntry>, DescribeError> {
    if let Err(reason) = ::metadata::validate_topic_name(name) {
        return Err((ErrorCode::InvalidTopicException, reason.to_string()));
    }
    if image.topics().get(name).is_none() {
        let message = "This server does not host this topic-partition.".to_owned();
        return Err((ErrorCode::UnknownTopicOrPartition, message));
    }
    Ok(topic_config::describe(&broker.config, image, name))
}

/// A group without a configuration has the broker's values, whether or not the group exists.
fn describe_group_resource(
    broker: &Broker,
    image: &ClusterImage,
    name: &str,
) -> Result<Vec<ConfigEntry>, DescribeError> {
    if name.is_empty() {
        return Err((ErrorCode::InvalidRequest, "Group name must not be empty".to_owned()));
    }
    Ok(describe_group(&group_layers(&broker.config, image, name)))
}

fn describe_subscription_resource(
    image: &ClusterImage,
    name: &str,
) -> Result<Vec<ConfigEntry>, DescribeError> {
    if name.is_empty() {
        let message = "Client metrics subscription name must not be empty";
        return Err((ErrorCode::InvalidRequest, message.to_owned()));
    }
    let resource = ConfigResource { kind: ResourceType::ClientMetrics, name: name.to_owned() };
    Ok(describe_subscription(image.configs().of(&resource)))
}

/// This broker's configuration, with the defaults that follow from the size of the cluster.
pub(crate) fn describe_own_broker(broker: &Broker, image: &ClusterImage) -> Vec<ConfigEntry> {
    let mut entries = describe_broker(&Layers {
        topic: &Overrides::new(),
        dynamic_broker: image.configs().of(&ConfigResource::broker(broker.id())),
        ..image.configs().layers("", &broker.config.static_overrides)
    });

    let factor = replication::default_replication_factor(image.usable_brokers());
    replication::describe_defaults(&mut entries, factor);
    entries
}

fn describe_broker_resource(
    broker: &Broker,
    image: &ClusterImage,
    name: &str,
) -> Result<Vec<ConfigEntry>, DescribeError> {
    let dynamic = |resource: &ConfigResource| image.configs().of(resource);

    let dynamic_cluster = dynamic(&ConfigResource::every_broker());
    if name.is_empty() {
        let empty = Overrides::new();
        return Ok(describe_cluster_default(&Layers {
            topic: &empty,
            dynamic_broker: &empty,
            dynamic_cluster,
            static_cluster: &empty,
            static_broker: &empty,
        }));
    }

    let node_id = broker.id();
    match name.parse().map(BrokerId) {
        Ok(id) if id == node_id => Ok(describe_own_broker(broker, image)),
        Ok(_) => {
            let message = format!(
                "Unexpected broker id, expected {node_id} or empty string, but received {name}"
            );
            Err((ErrorCode::InvalidRequest, message))
        }
        Err(_) => {
            let message = format!("Broker id must be an integer, but it is: {name}");
            Err((ErrorCode::InvalidRequest, message))
        }
    }
}
