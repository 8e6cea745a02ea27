//! ConsumerGroupHeartbeat: a member joins, heartbeats or leaves, and receives its assignment
//! (KIP-848).

use std::sync::Arc;

use base::security::{Operation, Resource};
use coordinator::Response;
use protocol::{
    ErrorCode,
    api::consumer_group_heartbeat::{
        ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    },
};

use super::shared::group_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    group_access::await_offsets_topic(&broker).await;
    let error_response =
        |error_code| ConsumerGroupHeartbeatResponse { error_code, ..Default::default() };
    if !broker.serves_consumer_protocol() {
        return error_response(ErrorCode::UnsupportedVersion);
    }
    let (group, read) = (&request.group_id, Operation::Read);
    if let Err(error_code) = group_access::authorize(&broker, &context, read, group.as_str()) {
        return error_response(error_code);
    }
    // The topics of a regular expression are filtered instead, when the coordinator resolves it.
    let mut topics = request.subscribed_topic_names.iter().flatten();
    if !topics.all(|topic| context.allows(&broker, Operation::Describe, Resource::Topic(topic))) {
        return error_response(ErrorCode::TopicAuthorizationFailed);
    }
    let client = group_access::client_context(&broker, &context);
    let result =
        group_access::submit(&broker, &context, group, read, |groups, request_id, _, now| {
            groups.consumer_group_heartbeat(request_id, &client, &request, now)
        });
    match result.await {
        Ok(Response::ConsumerGroupHeartbeat(response)) => response,
        Ok(other) => unreachable!("unexpected response to ConsumerGroupHeartbeat: {other:?}"),
        Err(error_code) => error_response(error_code),
    }
}
