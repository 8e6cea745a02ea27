//! ConsumerGroupHeartbeat: a member joins, heartbeats or leaves, and receives its assignment
//! (KIP-848).

use std::sync::Arc;

use coordinator::Response;
use protocol::{
    ErrorCode,
    api::consumer_group_heartbeat::{
        ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    },
};

use super::group_access;
use crate::{
    api::{Broker, RequestContext},
    security::{Operation, Resource},
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    let refuse = |error_code| ConsumerGroupHeartbeatResponse { error_code, ..Default::default() };
    if !broker.serves_consumer_protocol() {
        return refuse(ErrorCode::UnsupportedVersion);
    }
    let mut topics = request.subscribed_topic_names.iter().flatten();
    if !topics.all(|topic| broker.authorize(&context, Operation::Describe, Resource::Topic(topic)))
    {
        return refuse(ErrorCode::TopicAuthorizationFailed);
    }
    let joiner = group_access::joiner(&broker, &context);
    let (group, read) = (&request.group_id, Operation::Read);
    let answer = group_access::ask(&broker, &context, group, read, |groups, ticket, _, now| {
        groups.consumer_group_heartbeat(ticket, &joiner, &request, now)
    });
    match answer.await {
        Ok(Response::ConsumerGroupHeartbeat(response)) => response,
        Ok(other) => unreachable!("unexpected response to ConsumerGroupHeartbeat: {other:?}"),
        Err(error_code) => refuse(error_code),
    }
}
