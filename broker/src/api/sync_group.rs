//! SyncGroup: what the leader of a classic group has assigned, handed to each member.

use std::sync::Arc;

use coordinator::Response;
use protocol::{
    ErrorCode,
    api::sync_group::{SyncGroupRequest, SyncGroupResponse},
};

use super::group_access;
use crate::{
    api::{Broker, RequestContext},
    security::Operation,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let group = request.group_id.clone();
    let answer =
        group_access::ask(&broker, &context, &group, Operation::Read, |groups, ticket, _, now| {
            groups.sync_group(ticket, request, now)
        });
    match answer.await {
        Ok(Response::SyncGroup(response)) => response,
        Ok(other) => unreachable!("a SyncGroup was answered with {other:?}"),
        Err(error_code) => SyncGroupResponse {
            error_code: match error_code {
                // The rebalance is lost with the coordinator's last term, and members join again. As an answer to
                // this request, Java's and other clients don't know the other code, and give up.
                ErrorCode::CoordinatorLoadInProgress => ErrorCode::RebalanceInProgress,
                error => error,
            },
            ..SyncGroupResponse::default()
        },
    }
}
