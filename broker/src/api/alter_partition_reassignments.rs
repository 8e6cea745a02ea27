//! AlterPartitionReassignments: starts, changes or cancels reassignments. Forwarded to the active
//! controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::alter_partition_reassignments::{
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignableTopic,
    },
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let requested = request.topics.clone();
    let allow_replication_factor_change = request.allow_replication_factor_change;
    let decide = async |controller: &Controller, request: AlterPartitionReassignmentsRequest| {
        if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.alter_partition_reassignments(request).await
    };
    let is_visible = |image: &ClusterImage, response: &AlterPartitionReassignmentsResponse| {
        targets_visible(image, &requested, response)
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| AlterPartitionReassignmentsResponse {
        allow_replication_factor_change,
        error_code,
        ..AlterPartitionReassignmentsResponse::default()
    })
}

/// Whether the image shows each accepted target or cancellation, or the partition's deletion. The
/// response lists the partitions in the order of the request.
fn targets_visible(
    image: &ClusterImage,
    requested: &[ReassignableTopic],
    response: &AlterPartitionReassignmentsResponse,
) -> bool {
    requested.iter().zip(&response.responses).all(|(requested, results)| {
        let topic = image.topics().get(requested.name.as_str());
        let pairs = requested.partitions.iter().zip(&results.partitions);
        pairs.filter(|(_, result)| result.error_code.is_none()).all(|(target, _)| {
            let partition = topic.and_then(|topic| topic.partition(target.partition_index));
            partition.is_none_or(|partition| match &target.replicas {
                Some(replicas) => partition.target_replicas().eq(replicas.iter().copied()),
                None => !partition.is_reassigning(),
            })
        })
    })
}
