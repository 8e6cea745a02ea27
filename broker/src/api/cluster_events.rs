//! ClusterEvents (an Ottla extension): the recent metadata changes that the active controller has
//! applied. Forwarded to the active controller.

use std::sync::Arc;

use base::security::{Operation, Resource};
use controller::{
    Controller,
    events::{ClusterEventsRequest, ClusterEventsResponse},
};
use protocol::ErrorCode;

use super::shared::active_controller::decide_or_forward;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ClusterEventsRequest,
) -> ClusterEventsResponse {
    let list_events = async |controller: &Controller, request: ClusterEventsRequest| {
        if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
            return Err(ErrorCode::ClusterAuthorizationFailed);
        }
        let mut response = controller.cluster_events(&request)?;
        response.events.retain(|event| {
            event.named_topic().is_none_or(|topic| {
                context.may_see(&broker, Operation::Describe, Resource::Topic(&topic))
            })
        });
        Ok(response)
    };
    let result = decide_or_forward(&broker, &context, request, list_events, |_, _| true).await;
    result.unwrap_or_else(|error_code| ClusterEventsResponse {
        error_code,
        ..ClusterEventsResponse::default()
    })
}
