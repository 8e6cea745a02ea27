//! ListOffsets: a partition's earliest or latest offset, or the first offset at or after a
//! timestamp.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName,
    api::list_offsets::{
        ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
        ListOffsetsResponse, ListOffsetsTopicResponse,
    },
    bug,
};
use tokio::time::Instant;

use crate::{
    api::{Broker, RequestContext},
    replica_manager::{
        partition::{Isolation, OffsetAt, OffsetFound},
        served_by::ServedBy,
    },
    runtime::Turn,
    security::{Operation, Resource},
};

/// The first version whose client understands OFFSET_NOT_AVAILABLE (KIP-207).
const OFFSET_NOT_AVAILABLE_FROM: i16 = 5;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let began = Instant::now();
    let served_by = ServedBy::of(request.replica_id);
    let isolation = match served_by {
        // Unlike its Fetch, the debugging replica's ListOffsets sees the whole log, as in Kafka.
        ServedBy::AnyReplica => Isolation::LogEnd,
        ServedBy::Leader => Isolation::of(request.replica_id, request.isolation_level),
    };
    let named_twice = named_twice(&request);
    let mut turn = Turn::begin();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for wanted in topic.partitions {
            turn.give_way().await;
            let found = if named_twice.contains(&(topic.name.clone(), wanted.partition_index)) {
                Err(ErrorCode::InvalidRequest)
            } else {
                find(&broker, &context, &topic.name, &wanted, isolation, served_by, began).await
            };
            partitions.push(answer(&wanted, found));
        }
        topics.push(ListOffsetsTopicResponse { name: topic.name, partitions });
    }
    ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }
}

/// The partitions that a request lists more than once. They are rejected: each lookup may read from
/// disk, and one request must not trigger millions.
fn named_twice(request: &ListOffsetsRequest) -> BTreeSet<(TopicName, PartitionIndex)> {
    let mut named = BTreeSet::new();
    let topics = request.topics.iter();
    let all = topics.flat_map(|topic| {
        topic.partitions.iter().map(|wanted| (topic.name.clone(), wanted.partition_index))
    });
    all.filter(|partition| !named.insert(partition.clone())).collect()
}

async fn find(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicName,
    wanted: &ListOffsetsPartition,
    isolation: Isolation,
    served_by: ServedBy,
    began: Instant,
) -> Result<Option<OffsetFound>, ErrorCode> {
    if !broker.authorize(context, Operation::Describe, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let at = OffsetAt::from_request(wanted.timestamp, context.api_version)?;
    let partition =
        broker.replicas.partitions.by_name(&broker.image(), topic, wanted.partition_index)?;
    let find =
        || partition.find_offset(at, isolation, served_by, wanted.current_leader_epoch, began);
    let found = match find().await {
        // A newer leader may have a matching record. Confirm leadership before reporting none.
        Ok(None) if at != OffsetAt::NoTier && !bug!(DeposedLeaderReportsOutOfRange) => {
            broker.read_barrier.wait(began).await?;
            find().await
        }
        found => found,
    };
    found.map_err(|error| match error {
        // Older clients retry this code instead.
        ErrorCode::OffsetNotAvailable if context.api_version < OFFSET_NOT_AVAILABLE_FROM => {
            ErrorCode::LeaderNotAvailable
        }
        error => error,
    })
}

fn answer(
    wanted: &ListOffsetsPartition,
    found: Result<Option<OffsetFound>, ErrorCode>,
) -> ListOffsetsPartitionResponse {
    let (error_code, found) = match found {
        Ok(found) => (ErrorCode::None, found),
        Err(error) => (error, None),
    };
    // No record at or after the timestamp is not an error: the offset and timestamp are -1.
    let found = found.unwrap_or(OffsetFound {
        timestamp: Timestamp(-1),
        offset: Offset(-1),
        leader_epoch: LeaderEpoch(-1),
    });
    ListOffsetsPartitionResponse {
        partition_index: wanted.partition_index,
        error_code,
        timestamp: found.timestamp,
        offset: found.offset,
        leader_epoch: found.leader_epoch,
    }
}
