//! JoinGroup: joins a classic group. The response waits until the join phase of the rebalance
//! completes.

use std::sync::Arc;

use coordinator::Response;
use protocol::{
    GenerationId,
    api::join_group::{JoinGroupRequest, JoinGroupResponse},
};

use super::group_access;
use crate::{
    api::{Broker, RequestContext},
    security::Operation,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    let joiner = group_access::joiner(&broker, &context);
    let (group, member_id) = (request.group_id.clone(), request.member_id.clone());
    let answer =
        group_access::ask(&broker, &context, &group, Operation::Read, |groups, ticket, _, now| {
            groups.join_group(ticket, &joiner, request, now)
        });
    match answer.await {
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
