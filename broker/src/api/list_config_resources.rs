//! ListConfigResources: all topics and unfenced brokers, and the groups and client metrics
//! subscriptions that have a configuration (KIP-1142). It is as current as DescribeConfigs.

use std::sync::Arc;

use ::metadata::{ClusterImage, ResourceType};
use base::{
    runtime::offload::{self, Lane},
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::{
        describe_configs::{
            RESOURCE_BROKER, RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
            RESOURCE_TOPIC,
        },
        list_config_resources::{
            ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
        },
    },
};
use tokio::time::Instant;

use crate::api::{Broker, RequestContext};

/// In the order of Kafka's response.
const TYPES: [i8; 5] = [
    RESOURCE_GROUP,
    RESOURCE_CLIENT_METRICS,
    RESOURCE_BROKER_LOGGER,
    RESOURCE_BROKER,
    RESOURCE_TOPIC,
];

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let failure = |error_code| ListConfigResourcesResponse { error_code, ..Default::default() };
    if !context.allows(&broker, Operation::DescribeConfigs, Resource::Cluster) {
        return failure(ErrorCode::ClusterAuthorizationFailed);
    }
    let wanted: &[i8] = match &request.resource_types[..] {
        _ if context.api_version == 0 => &[RESOURCE_CLIENT_METRICS],
        [] => &TYPES,
        types => types,
    };
    if !wanted.iter().all(|code| TYPES.contains(code)) {
        return failure(ErrorCode::UnsupportedVersion);
    }
    let _is_current = broker.read_barrier.wait(Instant::now()).await;

    offload::leave_worker(Lane::Listings).await;
    let image = broker.image();
    let resources = TYPES.into_iter().filter(|code| wanted.contains(code)).flat_map(|code| {
        let resource = move |resource_name| ConfigResource { resource_name, resource_type: code };
        names(&image, code).into_iter().map(resource)
    });
    ListConfigResourcesResponse { config_resources: resources.collect(), ..Default::default() }
}

fn names(image: &ClusterImage, code: i8) -> Vec<String> {
    match ResourceType::from_code(code) {
        Some(ResourceType::Topic) => image.topics().iter().map(|it| it.name.to_string()).collect(),
        Some(kind @ (ResourceType::Group | ResourceType::ClientMetrics)) => {
            image.configs().of_type(kind).map(|(name, _)| name.to_owned()).collect()
        }
        // `None` is the brokers' log levels.
        Some(ResourceType::Broker) | None => {
            image.brokers().iter().filter(|it| !it.fenced).map(|it| it.id.to_string()).collect()
        }
    }
}
