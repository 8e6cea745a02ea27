//! ConsumerGroupDescribe: the members of consumer groups (KIP-848), with their current and target
//! assignments.

use std::{collections::BTreeSet, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, GroupId, TopicName,
    api::consumer_group_describe::{
        ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedGroup,
    },
};

use super::shared::group_access::coordinator_of;
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

const HIDDEN_TOPICS: &str = "The group is assigned a topic that the client may not describe.";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let mut groups = Vec::new();
    // Duplicates are skipped: a description can be a thousand times larger than its group id.
    let mut seen = BTreeSet::new();
    for group_id in request.group_ids {
        if !seen.insert(group_id.clone()) {
            continue;
        }

        let described = describe(&broker, &context, &group_id).await;
        let mut described = described.unwrap_or_else(|error_code| DescribedGroup {
            error_code,
            error_message: (error_code == ErrorCode::TopicAuthorizationFailed)
                .then(|| HIDDEN_TOPICS.to_owned()),
            group_id: group_id.clone(),
            ..Default::default()
        });
        if request.include_authorized_operations && described.error_code.is_none() {
            let group = Resource::Group(group_id.as_str());
            described.authorized_operations = context.authorized_operations(&broker, group);
        }
        groups.push(described);
    }
    ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    group: &GroupId,
) -> Result<DescribedGroup, ErrorCode> {
    if !broker.serves_consumer_protocol() {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let coordinator = coordinator_of(broker, context, group, Operation::Describe)?;
    let described = coordinator
        .serve(Work::Long, |shard, _| shard.groups().describe_consumer_group(group))
        .await?;
    let may_describe =
        |topic: &TopicName| context.allows(broker, Operation::Describe, Resource::Topic(topic));
    if !assigned_topics(&described).all(may_describe) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    Ok(described)
}

/// The topics in the members' current and target assignments.
fn assigned_topics(group: &DescribedGroup) -> impl Iterator<Item = &TopicName> {
    let assignments =
        group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    assignments.flat_map(|assignment| &assignment.topic_partitions).map(|topic| &topic.topic_name)
}
