//! SyncGroup: distributes the group leader's assignment to the members of a classic group.

use std::sync::Arc;

use base::security::Operation;
use coordinator::Response;
use protocol::{
    ErrorCode,
    api::sync_group::{SyncGroupRequest, SyncGroupResponse},
};

use super::shared::group_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let group = request.group_id.clone();
    let result = group_access::submit(
        &broker,
        &context,
        &group,
        Operation::Read,
        |groups, request_id, _, now| groups.sync_group(request_id, request, now),
    );
    match result.await {
        Ok(Response::SyncGroup(response)) => response,
        Ok(other) => unreachable!("unexpected response to SyncGroup: {other:?}"),
        Err(error_code) => SyncGroupResponse {
            error_code: match error_code {
                // The rebalance was lost with the previous coordinator, so members must rejoin.
                // Java and other clients treat COORDINATOR_LOAD_IN_PROGRESS in this response as
                // fatal.
                ErrorCode::CoordinatorLoadInProgress => ErrorCode::RebalanceInProgress,
                error => error,
            },
            ..SyncGroupResponse::default()
        },
    }
}
