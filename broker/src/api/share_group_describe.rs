//! ShareGroupDescribe: the members of share groups, with their assignments.

use std::{collections::BTreeSet, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, GroupId,
    api::share_group_describe::{
        DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    },
};

use super::shared::share_access::{self, Failure, failure};
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

const HIDDEN_TOPICS: &str = "The group is assigned a topic that the client may not describe.";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    // Duplicates are skipped: a description can be a thousand times larger than its group id.
    let mut seen = BTreeSet::new();
    let mut groups = Vec::new();
    for group_id in request.group_ids {
        if !seen.insert(group_id.clone()) {
            continue;
        }

        let described = describe(&broker, &context, &group_id).await;
        groups.push(match described {
            Ok(described) if request.include_authorized_operations => {
                let group = Resource::Group(group_id.as_str());
                DescribedGroup {
                    authorized_operations: context.authorized_operations(&broker, group),
                    ..described
                }
            }
            Ok(described) => described,
            Err((error_code, error_message)) => {
                DescribedGroup { error_code, error_message, group_id, ..Default::default() }
            }
        });
    }
    ShareGroupDescribeResponse { groups, ..Default::default() }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
) -> Result<DescribedGroup, Failure> {
    share_access::authorize(broker, context, Operation::Describe, group.as_str())?;
    let coordinator = broker.groups.shard_for(&broker.image(), group).map_err(failure)?;
    let described =
        coordinator.serve(Work::Long, |shard, _| shard.groups().describe_share_group(group));
    let described = described.await.and_then(|result| result).map_err(failure)?;
    let mut topics =
        described.members.iter().flat_map(|member| &member.assignment.topic_partitions);
    if !topics
        .all(|it| context.allows(broker, Operation::Describe, Resource::Topic(&it.topic_name)))
    {
        return Err((ErrorCode::TopicAuthorizationFailed, Some(HIDDEN_TOPICS.to_owned())));
    }
    Ok(described)
}
