//! ListPartitionReassignments: lists the reassignments in progress. Forwarded to the active
//! controller.

use std::sync::Arc;

use ::metadata::ClusterImage;
use base::security::{Operation, Resource};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::list_partition_reassignments::{
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    },
};

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let lists_all = request.topics.is_none();
    let decide = async |controller: &Controller, request: ListPartitionReassignmentsRequest| {
        if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        controller.list_partition_reassignments(request).await
    };
    // A client that sees the last reassignment end then finds the final replicas on this broker.
    let is_visible = |image: &ClusterImage, response: &ListPartitionReassignmentsResponse| {
        let have_all_ended =
            lists_all && response.error_code.is_none() && response.topics.is_empty();
        !have_all_ended || image.reassigning_partitions().next().is_none()
    };
    let decided = decide_or_forward(&broker, &context, request, decide, is_visible).await;
    decided.unwrap_or_else(|error_code| ListPartitionReassignmentsResponse {
        error_code,
        ..ListPartitionReassignmentsResponse::default()
    })
}
