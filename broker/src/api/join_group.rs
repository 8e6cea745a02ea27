//! JoinGroup: joins a classic group. The response waits until the join phase of the rebalance
//! completes.

use std::sync::Arc;

use base::security::Operation;
use coordinator::Response;
use protocol::{
    GenerationId,
    api::join_group::{JoinGroupRequest, JoinGroupResponse},
};

use super::shared::group_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    group_access::await_offsets_topic(&broker).await;
    let client = group_access::client_context(&broker, &context);
    let (group, member_id) = (request.group_id.clone(), request.member_id.clone());
    let result = group_access::submit(
        &broker,
        &context,
        &group,
        Operation::Read,
        |groups, request_id, _, now| groups.join_group(request_id, &client, request, now),
    );
    match result.await {
        Ok(Response::JoinGroup(response)) => response,
        Ok(other) => unreachable!("unexpected response to JoinGroup: {other:?}"),
        Err(error_code) => JoinGroupResponse {
            error_code,
            generation_id: GenerationId(-1),
            member_id,
            ..JoinGroupResponse::default()
        },
    }
}
