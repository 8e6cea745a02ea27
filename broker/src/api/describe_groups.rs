//! DescribeGroups: the state, members and assignments of classic groups.

use std::{collections::BTreeSet, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, GroupId,
    api::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup},
};

use super::shared::group_access::coordinator_of;
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let mut groups = Vec::new();
    // Duplicates are skipped: a description can be a thousand times larger than its group id.
    let mut seen = BTreeSet::new();
    for group_id in request.groups {
        if !seen.insert(group_id.clone()) {
            continue;
        }

        let described = describe(&broker, &context, &group_id).await;
        let mut described = described.unwrap_or_else(|error_code| DescribedGroup {
            error_code,
            group_id: group_id.clone(),
            ..Default::default()
        });
        if request.include_authorized_operations && described.error_code.is_none() {
            let group = Resource::Group(group_id.as_str());
            described.authorized_operations = context.authorized_operations(&broker, group);
        }
        groups.push(described);
    }
    DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
) -> Result<DescribedGroup, ErrorCode> {
    let coordinator = coordinator_of(broker, context, group, Operation::Describe)?;
    coordinator
        .serve(Work::Long, |shard, _| shard.groups().describe_group(context.api_version, group))
        .await
}
