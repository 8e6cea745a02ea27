//! LeaveGroup: removes members from a classic group, which triggers a rebalance.

use std::sync::Arc;

use coordinator::Response;
use protocol::api::leave_group::{LeaveGroupRequest, LeaveGroupResponse};

use super::group_access;
use crate::{
    api::{Broker, RequestContext},
    security::Operation,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    let (group, version) = (request.group_id.clone(), context.api_version);
    let answer =
        group_access::ask(&broker, &context, &group, Operation::Read, |groups, ticket, _, now| {
            groups.leave_group(ticket, version, request, now)
        });
    match answer.await {
        Ok(Response::LeaveGroup(response)) => response,
        Ok(other) => unreachable!("unexpected response to LeaveGroup: {other:?}"),
        Err(error_code) => LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() },
    }
}
