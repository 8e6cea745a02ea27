//! AlterShareGroupOffsets and DeleteShareGroupOffsets: replace or delete the state of an empty share
//! group. After COORDINATOR_NOT_AVAILABLE the change may be recorded, and then completes by itself.

use std::sync::Arc;

use base::security::Operation;
use coordinator::{ShareStateStep, Topic, share::NO_START_OFFSET};
use protocol::{
    ErrorCode, TopicName,
    api::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
            AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
        },
        delete_share_group_offsets::{
            DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
            DeleteShareGroupOffsetsResponseTopic,
        },
    },
};

use super::shared::{
    group_access,
    share_access::{self, Failure, failure},
    topic_access,
};
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
};

pub(super) async fn alter(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    match try_alter(&broker, &context, request).await {
        Ok(responses) => AlterShareGroupOffsetsResponse { responses, ..Default::default() },
        Err((error_code, error_message)) => {
            AlterShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
        }
    }
}

async fn try_alter(
    broker: &Broker,
    context: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> Result<Vec<AlterShareGroupOffsetsResponseTopic>, Failure> {
    group_access::await_offsets_topic(broker).await;
    share_access::authorize(broker, context, Operation::Read, request.group_id.as_str())?;
    let coordinator =
        broker.groups.shard_for(&broker.image(), &request.group_id).map_err(failure)?;
    share_access::create_state_topic(broker).await?;

    let (mut responses, mut offsets) = (Vec::new(), Vec::new());
    for requested in request.topics {
        let topic = find_topic(broker, context, &requested.topic_name);
        let topic_id = topic.as_ref().map(|topic| topic.id).unwrap_or_default();
        let keys: Vec<_> =
            requested.partitions.iter().map(|it| (topic_id, it.partition_index)).collect();
        let bounds = broker.shares.log_bounds(&keys).await;

        let mut partitions = Vec::new();
        for partition in requested.partitions {
            let (partition_index, offset) = (partition.partition_index, partition.start_offset);
            let (error_code, error_message) =
                match (&topic, bounds.get(&(topic_id, partition_index))) {
                    (Err(error), _) => failure(*error),
                    (Ok(topic), _) if !(0..topic.partitions).contains(&partition_index.0) => {
                        failure(ErrorCode::UnknownTopicOrPartition)
                    }
                    // The group would skip every record up to that offset. Kafka accepts it.
                    (_, log)
                        if offset < NO_START_OFFSET || log.is_some_and(|log| offset > log.end) =>
                    {
                        let end = log
                            .map(|log| format!(", which ends at {}", log.end))
                            .unwrap_or_default();
                        (
                            ErrorCode::OffsetOutOfRange,
                            Some(format!("Offset {offset} is outside of the log{end}.")),
                        )
                    }
                    (Ok(topic), _) => {
                        offsets.push((topic.clone(), partition_index, offset));
                        (ErrorCode::None, None)
                    }
                };
            partitions.push(AlterShareGroupOffsetsResponsePartition {
                partition_index,
                error_code,
                error_message,
            });
        }

        let topic_name = requested.topic_name;
        responses.push(AlterShareGroupOffsetsResponseTopic { topic_name, topic_id, partitions });
    }

    // A request whose partitions are all refused must not create the group.
    if offsets.is_empty() {
        return Ok(responses);
    }

    let step = ShareStateStep::AlterOffsets(offsets);
    broker
        .groups
        .share_state
        .apply(&coordinator, &request.group_id, step)
        .await
        .map_err(failure)?;
    Ok(responses)
}

pub(super) async fn delete(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    match try_delete(&broker, &context, request).await {
        Ok(responses) => DeleteShareGroupOffsetsResponse { responses, ..Default::default() },
        Err((error_code, error_message)) => {
            DeleteShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
        }
    }
}

async fn try_delete(
    broker: &Broker,
    context: &RequestContext,
    DeleteShareGroupOffsetsRequest { group_id, topics }: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<DeleteShareGroupOffsetsResponseTopic>, Failure> {
    group_access::await_offsets_topic(broker).await;
    share_access::authorize(broker, context, Operation::Delete, group_id.as_str())?;
    let coordinator = broker.groups.shard_for(&broker.image(), &group_id).map_err(failure)?;
    coordinator.confirm_leadership().await.map_err(failure)?;
    let known =
        coordinator.serve(Work::Long, |shard, _| shard.groups().share_partitions(&group_id)).await;
    let known = known.and_then(|result| result).map_err(failure)?;

    let response = |topic_name: TopicName| {
        let topic = find_topic(broker, context, &topic_name).map(|topic| topic.id);
        let (error_code, error_message) = match topic {
            Err(error) => failure(error),
            Ok(id) if known.binary_search_by_key(&id, |(id, _)| *id).is_ok() => {
                (ErrorCode::None, None)
            }
            Ok(_) => (
                ErrorCode::UnknownTopicOrPartition,
                Some("There is no offset information to delete.".to_owned()),
            ),
        };
        let topic_id = topic.unwrap_or_default();
        DeleteShareGroupOffsetsResponseTopic { topic_name, topic_id, error_code, error_message }
    };
    let responses: Vec<_> = topics.into_iter().map(|topic| response(topic.topic_name)).collect();

    let deleted = responses.iter().filter(|it| it.error_code.is_none()).map(|it| it.topic_id);
    let step = ShareStateStep::DeleteOffsets(deleted.collect());
    broker.groups.share_state.apply(&coordinator, &group_id, step).await.map_err(failure)?;
    Ok(responses)
}

/// Errors: TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION.
fn find_topic(
    broker: &Broker,
    context: &RequestContext,
    name: &TopicName,
) -> Result<Topic, ErrorCode> {
    topic_access::authorize(broker, context, Operation::Read, name)?;
    let image = broker.image();
    let topic = image.topics().get(name.as_str()).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let partitions = i32::try_from(topic.partition_count()).unwrap_or(i32::MAX);
    Ok(Topic { id: topic.id, name: name.clone(), partitions })
}
