//! ShareGroupHeartbeat: a member joins, heartbeats or leaves, and receives its assignment (KIP-932).

use std::sync::Arc;

use base::security::{Operation, Resource};
use coordinator::Response;
use protocol::{
    ErrorCode,
    api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
};

use super::shared::{
    group_access,
    share_access::{self, Failure, failure},
};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    heartbeat(&broker, &context, &request).await.unwrap_or_else(|(error_code, error_message)| {
        ShareGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
    })
}

async fn heartbeat(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, Failure> {
    group_access::await_offsets_topic(broker).await;
    let (group, read) = (&request.group_id, Operation::Read);
    share_access::authorize(broker, context, read, group.as_str())?;
    let mut topics = request.subscribed_topic_names.iter().flatten();
    if !topics.all(|topic| context.allows(broker, Operation::Describe, Resource::Topic(topic))) {
        return Err(failure(ErrorCode::TopicAuthorizationFailed));
    }
    if request.member_epoch.0 >= 0 {
        share_access::create_state_topic(broker).await?;
    }
    let client = group_access::client_context(broker, context);
    let result =
        group_access::submit(broker, context, group, read, |groups, request_id, _, now| {
            groups.share_group_heartbeat(request_id, &client, request, now)
        });
    match result.await.map_err(failure)? {
        Response::ShareGroupHeartbeat(response) => Ok(response),
        other => unreachable!("unexpected response to ShareGroupHeartbeat: {other:?}"),
    }
}
