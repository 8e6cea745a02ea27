//! LeaveGroup: removes members from a classic group, which triggers a rebalance.

use std::sync::Arc;

use base::security::Operation;
use coordinator::Response;
use protocol::api::leave_group::{LeaveGroupRequest, LeaveGroupResponse};

use super::shared::group_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    let (group, version) = (request.group_id.clone(), context.api_version);
    let result = group_access::submit(
        &broker,
        &context,
        &group,
        Operation::Read,
        |groups, request_id, _, now| groups.leave_group(request_id, version, request, now),
    );
    match result.await {
        Ok(Response::LeaveGroup(response)) => response,
        Ok(other) => unreachable!("unexpected response to LeaveGroup: {other:?}"),
        Err(error_code) => LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() },
    }
}
