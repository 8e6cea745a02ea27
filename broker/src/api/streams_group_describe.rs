//! StreamsGroupDescribe: the topology, members and tasks of Streams groups.

use std::{collections::BTreeSet, sync::Arc};

use base::security::{Operation, Resource};
use protocol::{
    ErrorCode, GroupId,
    api::streams_group_describe::{
        DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
    },
};

use super::shared::{
    share_access::Failure,
    streams_access::{self, failure},
};
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

const HIDDEN_TOPICS: &str = "The group's topology has a topic that the client may not describe.";

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    // Duplicates are skipped: a description can be a thousand times larger than its group id.
    let mut seen = BTreeSet::new();
    let mut groups = Vec::new();
    for group in &request.group_ids {
        if !seen.insert(group) {
            continue;
        }

        let described = describe(&broker, &context, &request, group).await;
        groups.push(described.unwrap_or_else(|(error_code, error_message)| {
            let group_id = group.clone();
            DescribedGroup { error_code, error_message, group_id, ..Default::default() }
        }));
    }
    StreamsGroupDescribeResponse { groups, ..Default::default() }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    request: &StreamsGroupDescribeRequest,
    group: &GroupId,
) -> Result<DescribedGroup, Failure> {
    streams_access::authorize(broker, context, Operation::Describe, group)?;
    let coordinator = broker.groups.shard_for(&broker.image(), group).map_err(failure)?;
    let described = coordinator.serve(Work::Long, |shard, _| {
        shard.groups().describe_streams_group(group, request.include_topology_description)
    });
    let mut described = described.await.and_then(|result| result).map_err(failure)?;
    let subtopologies = described.topology.iter().flat_map(|it| it.subtopologies.iter().flatten());
    let mut topics = subtopologies.flat_map(|it| {
        let internal = it.repartition_source_topics.iter().chain(&it.state_changelog_topics);
        let internal = internal.map(|topic| &topic.name);
        it.source_topics.iter().chain(&it.repartition_sink_topics).chain(internal)
    });
    if !topics.all(|name| context.allows(broker, Operation::Describe, Resource::Topic(name))) {
        return Err((ErrorCode::TopicAuthorizationFailed, Some(HIDDEN_TOPICS.to_owned())));
    }
    if request.include_authorized_operations {
        described.authorized_operations =
            context.authorized_operations(broker, Resource::Group(group.as_str()));
    }
    Ok(described)
}
