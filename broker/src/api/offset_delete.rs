//! OffsetDelete: deletes a group's committed offsets for topics that no member subscribes to
//! (KIP-496).

use std::{collections::BTreeMap, sync::Arc};

use base::security::{Operation, Resource};
use coordinator::Response;
use protocol::{
    ErrorCode,
    api::offset_delete::{
        OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
        OffsetDeleteResponseTopic,
    },
};

use super::shared::group_access;
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let (group, delete) = (request.group_id.clone(), Operation::Delete);
    if let Err(error_code) = group_access::authorize(&broker, &context, delete, group.as_str()) {
        return OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() };
    }
    let mut rejected = Vec::new();
    for topic in &mut request.topics {
        let image = broker.image();
        let may_read = context.allows(&broker, Operation::Read, Resource::Topic(&topic.name));
        let known = image.topics().get(topic.name.as_str());
        let error_code = match may_read {
            true => ErrorCode::UnknownTopicOrPartition,
            false => ErrorCode::TopicAuthorizationFailed,
        };
        let exists = |index| known.is_some_and(|known| known.partition(index).is_some());
        let partitions = topic
            .partitions
            .extract_if(.., |partition| !may_read || !exists(partition.partition_index));
        let partitions: Vec<_> = partitions
            .map(|partition| OffsetDeleteResponsePartition {
                partition_index: partition.partition_index,
                error_code,
            })
            .collect();
        if !partitions.is_empty() {
            rejected.push(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions });
        }
    }
    request.topics.retain(|topic| !topic.partitions.is_empty());

    let result = group_access::submit_for_offsets(
        &broker,
        &context,
        &group,
        delete,
        |groups, request_id, offsets, now| groups.offset_delete(request_id, request, offsets, now),
    );
    let mut response = match result.await {
        Ok(Response::OffsetDelete(response)) => response,
        Ok(other) => unreachable!("unexpected response to OffsetDelete: {other:?}"),
        Err(error_code) => OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() },
    };
    if response.error_code.is_none() {
        let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for topic in response.topics.into_iter().chain(rejected) {
            topics.entry(topic.name).or_default().extend(topic.partitions);
        }
        let topic = |(name, partitions)| OffsetDeleteResponseTopic { name, partitions };
        response.topics = topics.into_iter().map(topic).collect();
    }
    response
}
