//! DeleteGroups: deletes empty groups and their committed offsets.

use std::sync::Arc;

use coordinator::Response;
use protocol::{
    ErrorCode, GroupId,
    api::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse},
};

use super::group_access;
use crate::{
    api::{Broker, RequestContext},
    security::Operation,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    for group_id in request.groups_names {
        let deleted = delete(&broker, &context, group_id.clone()).await;
        let error_code = deleted.unwrap_or_else(|error| error);
        results.push(DeletableGroupResult { group_id, error_code });
    }
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

async fn delete(
    broker: &Broker,
    context: &RequestContext,
    group: GroupId,
) -> Result<ErrorCode, ErrorCode> {
    let groups = vec![group.clone()];
    let delete = Operation::Delete;
    let result =
        group_access::submit(broker, context, &group, delete, |all, request_id, offsets, now| {
            all.delete_groups(request_id, groups, offsets, now)
        });
    match result.await? {
        Response::DeleteGroups(response) => Ok(response.results[0].error_code),
        other => unreachable!("unexpected response to DeleteGroups: {other:?}"),
    }
}
