//! DeleteGroups: deletes empty groups and their committed offsets.

use std::sync::Arc;

use base::security::Operation;
use coordinator::{Response, ShareStateStep};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, GroupId,
    api::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse},
};

use super::shared::group_access;
use crate::api::{Broker, RequestContext};

/// The deletions of one request that share their waits for the disk and the followers.
const CONCURRENT_DELETIONS_MAX: usize = 256;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let (broker, context) = (&broker, &context);
    let delete_one = |group_id: GroupId| async move {
        let deleted = delete(broker, context, group_id.clone()).await;
        let error_code = deleted.unwrap_or_else(|error| error);
        let error_message = explain(error_code).map(str::to_owned);
        DeletableGroupResult { group_id, error_code, error_message }
    };

    let deletions = stream::iter(request.groups_names).map(delete_one);
    let results = deletions.buffered(CONCURRENT_DELETIONS_MAX).collect().await;
    DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }
}

/// Each message starts with Kafka's text for its code, which scripts look for in the tools' output.
fn explain(error: ErrorCode) -> Option<&'static str> {
    match error {
        ErrorCode::NonEmptyGroup => Some(
            "The group is not empty. Stop its members, and wait until the sessions of those that \
             did not leave have expired.",
        ),
        ErrorCode::PolicyViolation => Some(group_access::MIRRORED),
        ErrorCode::GroupIdNotFound => Some("The group id does not exist."),
        _ => None,
    }
}

/// A share group is deleted once its state at the share coordinator is.
async fn delete(
    broker: &Broker,
    context: &RequestContext,
    group: GroupId,
) -> Result<ErrorCode, ErrorCode> {
    match submit(broker, context, group.clone()).await? {
        ErrorCode::CoordinatorLoadInProgress => {
            let coordinator = broker.groups.shard_for(&broker.image(), &group)?;
            broker.groups.share_state.apply(&coordinator, &group, ShareStateStep::List).await?;
            submit(broker, context, group).await
        }
        result => Ok(result),
    }
}

async fn submit(
    broker: &Broker,
    context: &RequestContext,
    group: GroupId,
) -> Result<ErrorCode, ErrorCode> {
    let groups = vec![group.clone()];
    let delete = Operation::Delete;
    let result = group_access::submit_for_offsets(
        broker,
        context,
        &group,
        delete,
        |all, request_id, offsets, now| all.delete_groups(request_id, groups, offsets, now),
    );
    match result.await? {
        Response::DeleteGroups(response) => Ok(response.results[0].error_code),
        other => unreachable!("unexpected response to DeleteGroups: {other:?}"),
    }
}
