//! OffsetCommit: stores a group's offsets. The response waits until they are committed in
//! `__consumer_offsets`.

use std::sync::Arc;

use base::security::Operation;
use coordinator::Response;
use metadata::{ClusterImage, Topic};
use protocol::{
    ErrorCode, PartitionIndex, TopicId, TopicName,
    api::offset_commit::{
        OffsetCommitRequest, OffsetCommitRequestTopic, OffsetCommitResponse,
        OffsetCommitResponsePartition, OffsetCommitResponseTopic,
    },
};
use tokio::time::Instant;

use super::shared::{group_access, topic_access};
use crate::{
    api::{Broker, RequestContext},
    coordinators::{group::CommitTimes, runtime::Work},
};

/// The first version that names topics by id.
const TOPIC_ID_FROM: i16 = 10;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    group_access::await_offsets_topic(&broker).await;
    let authorized =
        group_access::authorize(&broker, &context, Operation::Read, request.group_id.as_str());
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut to_commit = Vec::with_capacity(request.topics.len());
    for topic in std::mem::take(&mut request.topics) {
        let (valid, rejected) = validate_topic(&broker, &context, topic, authorized);
        to_commit.push(valid);
        topics.push(rejected);
    }
    if to_commit.iter().any(|topic| !topic.partitions.is_empty()) {
        let partitions = to_commit.iter().map(|topic| indexes(topic).collect::<Vec<_>>());
        let partitions: Vec<_> = partitions.collect();
        // Topics with no valid partition stay in the list, so that the results line up by index.
        request.topics = to_commit;
        match commit(&broker, &context, request).await {
            Ok(committed) => {
                for (topic, result) in topics.iter_mut().zip(committed.topics) {
                    topic.partitions.extend(result.partitions);
                }
            }
            Err(error_code) => {
                for (topic, indexes) in topics.iter_mut().zip(partitions) {
                    topic.partitions.extend(indexes.into_iter().map(|partition_index| {
                        OffsetCommitResponsePartition { partition_index, error_code }
                    }));
                }
            }
        }
    }
    OffsetCommitResponse { topics, ..OffsetCommitResponse::default() }
}

fn indexes(topic: &OffsetCommitRequestTopic) -> impl Iterator<Item = PartitionIndex> {
    topic.partitions.iter().map(|partition| partition.partition_index)
}

/// Splits a topic into the partitions to commit and error responses for the rest.
fn validate_topic(
    broker: &Broker,
    context: &RequestContext,
    mut topic: OffsetCommitRequestTopic,
    authorized: Result<(), ErrorCode>,
) -> (OffsetCommitRequestTopic, OffsetCommitResponseTopic) {
    let image = broker.image();
    let id = (context.api_version >= TOPIC_ID_FROM).then_some(topic.topic_id);
    let found = authorized.and_then(|()| readable_topic(broker, context, &image, &topic.name, id));
    let removed = remove_unknown(found, &mut topic.partitions, |it| it.partition_index);
    let result = |(partition_index, error_code)| OffsetCommitResponsePartition {
        partition_index,
        error_code,
    };
    let rejected = OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: removed.into_iter().map(result).collect(),
    };
    if let Ok(found) = found {
        (topic.name, topic.topic_id) = (found.name.clone(), found.id);
    }
    (topic, rejected)
}

/// Removes the partitions that `topic` lacks, or all if it is an error. Returns the error for each.
pub(super) fn remove_unknown<P>(
    topic: Result<&Topic, ErrorCode>,
    partitions: &mut Vec<P>,
    index_of: fn(&P) -> PartitionIndex,
) -> Vec<(PartitionIndex, ErrorCode)> {
    let mut removed = Vec::new();
    partitions.retain(|partition| {
        let index = index_of(partition);
        let found =
            topic.and_then(|it| it.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition));
        removed.extend(found.err().map(|error| (index, error)));
        found.is_ok()
    });
    removed
}

/// The topic of an offset, by its id or else by its name, if the principal may read it.
pub(super) fn readable_topic<'a>(
    broker: &Broker,
    context: &RequestContext,
    image: &'a ClusterImage,
    name: &TopicName,
    id: Option<TopicId>,
) -> Result<&'a Topic, ErrorCode> {
    let Some(id) = id else {
        topic_access::authorize(broker, context, Operation::Read, name)?;
        return image.topics().get(name.as_str()).ok_or(ErrorCode::UnknownTopicOrPartition);
    };
    let topic = image.topics().by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
    topic_access::authorize(broker, context, Operation::Read, &topic.name).map(|()| topic)
}

async fn commit(
    broker: &Broker,
    context: &RequestContext,
    request: OffsetCommitRequest,
) -> Result<OffsetCommitResponse, ErrorCode> {
    let (group, version) = (request.group_id.clone(), context.api_version);
    let arrived_at = context.backlog_since.unwrap_or_else(Instant::now);
    let connected_at = context.connection_state.used_since.get().copied().unwrap_or(arrived_at);
    let times = CommitTimes { connected_at, arrived_at };

    let coordinator = group_access::coordinator_of(broker, context, &group, Operation::Read)?;
    let result = coordinator.submit_when_settled(&group, Work::Short, |shard, request_id, now| {
        shard.offset_commit(request_id, version, request, times, now)
    });
    match result.await? {
        Response::OffsetCommit(response) => Ok(response),
        other => unreachable!("unexpected response to OffsetCommit: {other:?}"),
    }
}
