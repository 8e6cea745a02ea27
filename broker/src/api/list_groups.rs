//! ListGroups: the groups that this broker coordinates.

use std::sync::Arc;

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode,
    api::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup},
};

use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListGroupsRequest,
) -> ListGroupsResponse {
    let may_describe_all = context.may_see(&broker, Operation::Describe, Resource::Cluster);
    let may_describe = |group: &ListedGroup| {
        let group = Resource::Group(group.group_id.as_str());
        may_describe_all || context.may_see(&broker, Operation::Describe, group)
    };
    let mut response = ListGroupsResponse::default();
    for coordinator in broker.groups.shards() {
        let listed = coordinator
            .serve(Work::Long, |shard, _| {
                shard.groups().list_groups(&request).collect::<Vec<ListedGroup>>()
            })
            .await;
        match listed {
            Ok(groups) => response.groups.extend(groups.into_iter().filter(may_describe)),
            // The shard's new coordinator lists its groups.
            Err(ErrorCode::NotCoordinator) if !coordinator.leads() => {}
            // The list would be incomplete, so the client must retry.
            Err(_) => {
                let error_code = ErrorCode::CoordinatorLoadInProgress;
                return ListGroupsResponse { error_code, ..ListGroupsResponse::default() };
            }
        }
    }
    response
}
