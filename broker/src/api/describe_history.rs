//! DescribeHistory (an Ottla extension): this broker's samples of traffic and lag. It has none unless
//! its console is on.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, TopicId,
    api::describe_history::{DescribeHistoryRequest, DescribeHistoryResponse},
};

use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeHistoryRequest,
) -> DescribeHistoryResponse {
    let image = broker.cluster.metadata.owned_image();
    let (resource, denial) = match (&request.group_id, image.topics().by_id(request.topic_id)) {
        (Some(group), _) => (Resource::Group(group.as_str()), ErrorCode::GroupAuthorizationFailed),
        (None, Some(topic)) => (Resource::Topic(&topic.name), ErrorCode::TopicAuthorizationFailed),
        (None, None) if request.topic_id == TopicId::ZERO => {
            (Resource::Cluster, ErrorCode::ClusterAuthorizationFailed)
        }
        (None, None) => return refusal(ErrorCode::UnknownTopicId),
    };
    if !context.allows(&broker, Operation::Describe, resource) {
        return refusal(denial);
    }
    let mut response = read(&broker, &request);
    response.series.retain(|series| {
        series.topic_id == TopicId::ZERO
            || image.topics().by_id(series.topic_id).is_some_and(|topic| {
                context.may_see(&broker, Operation::Describe, Resource::Topic(&topic.name))
            })
    });
    response
}

#[cfg(feature = "cli")]
fn read(broker: &Broker, request: &DescribeHistoryRequest) -> DescribeHistoryResponse {
    use base::metrics::history::Window;
    let Some(window) = Window::new(request.interval_ms, request.first_timestamp, request.count)
    else {
        return refusal(ErrorCode::InvalidRequest);
    };
    if let Some(group) = &request.group_id {
        return broker.metrics.history.lag(&window, group);
    }
    let has_replica = broker.image().topics().by_id(request.topic_id).is_some_and(|topic| {
        topic.partitions().any(|(_, partition)| partition.replicas.contains(&broker.id()))
    });
    let topic = Some(request.topic_id).filter(|id| *id != TopicId::ZERO);
    broker.metrics.history.traffic(&window, topic, has_replica)
}

#[cfg(not(feature = "cli"))]
fn read(_: &Broker, _: &DescribeHistoryRequest) -> DescribeHistoryResponse {
    DescribeHistoryResponse::default()
}

fn refusal(error_code: ErrorCode) -> DescribeHistoryResponse {
    DescribeHistoryResponse { error_code, ..Default::default() }
}
