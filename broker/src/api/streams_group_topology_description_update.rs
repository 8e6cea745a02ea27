//! StreamsGroupTopologyDescriptionUpdate: a member sends the description of its topology (KIP-1331).
//! Kafka needs a plugin to store it; Ottla keeps it with the group.

use std::sync::Arc;

use base::security::Operation;
use coordinator::Response;
use protocol::api::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest as UpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse as UpdateResponse,
};

use super::shared::{
    group_access,
    share_access::Failure,
    streams_access::{self, failure},
};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: UpdateRequest,
) -> UpdateResponse {
    update(&broker, &context, request).await.unwrap_or_else(|(error_code, error_message)| {
        UpdateResponse { error_code, error_message, ..Default::default() }
    })
}

async fn update(
    broker: &Broker,
    context: &RequestContext,
    request: UpdateRequest,
) -> Result<UpdateResponse, Failure> {
    let (group, read) = (request.group_id.clone(), Operation::Read);
    streams_access::authorize(broker, context, read, &group)?;
    let result =
        group_access::submit(broker, context, &group, read, |groups, request_id, _, now| {
            groups.update_topology_description(request_id, request, now)
        });
    match result.await.map_err(failure)? {
        Response::TopologyDescription(response) => Ok(response),
        other => unreachable!("unexpected response to a topology description: {other:?}"),
    }
}
