//! DescribeReplicas (an Ottla extension): the offsets and leader epochs of this broker's replicas of
//! one topic.

use std::sync::Arc;

use protocol::{
    ErrorCode,
    api::describe_replicas::{
        DescribeReplicasRequest, DescribeReplicasResponse, DescribedReplica, PARTITIONS_MAX,
    },
};

use crate::{
    api::{Broker, RequestContext},
    runtime::YieldBudget,
    security::{Operation, Resource},
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeReplicasRequest,
) -> DescribeReplicasResponse {
    let refusal = |error_code| DescribeReplicasResponse { error_code, replicas: Vec::new() };
    let image = broker.cluster.metadata.owned_image();
    let Some(topic) = image.topics().by_id(request.topic_id) else {
        return refusal(ErrorCode::UnknownTopicId);
    };
    if !context.allows(&broker, Operation::Describe, Resource::Topic(&topic.name)) {
        return refusal(ErrorCode::TopicAuthorizationFailed);
    }
    if request.partitions.len() > PARTITIONS_MAX {
        return refusal(ErrorCode::InvalidRequest);
    }
    let mut budget = YieldBudget::start();
    let mut replicas = Vec::with_capacity(request.partitions.len());
    for partition_index in request.partitions {
        budget.maybe_yield().await;
        let partition = broker.replicas.partitions.by_id(&image, topic.id, partition_index);
        let described = partition.and_then(|partition| partition.describe(request.include_epochs));
        replicas.push(described.unwrap_or_else(|error_code| DescribedReplica {
            partition_index,
            error_code,
            ..DescribedReplica::default()
        }));
    }
    DescribeReplicasResponse { error_code: ErrorCode::None, replicas }
}
