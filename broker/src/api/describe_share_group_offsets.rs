//! DescribeShareGroupOffsets: the start offsets of share groups, and their lag (KIP-1226).

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use coordinator::share::{NO_START_OFFSET, StateRequest};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, Offset, PartitionIndex, TopicName,
    api::describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as RequestGroup,
        DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as ResponseGroup,
        DescribeShareGroupOffsetsResponsePartition as ResponsePartition,
        DescribeShareGroupOffsetsResponseTopic as ResponseTopic,
    },
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};

use super::shared::{
    group_access,
    share_access::{self, Failure, failure},
    topic_access,
};
use crate::{
    api::{Broker, RequestContext},
    security::{Operation, Resource},
    share_partitions::PartitionKey,
};

/// The limit on one request's reads in flight at the share coordinators.
const READS_IN_FLIGHT_MAX: usize = 16;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    group_access::await_offsets_topic(&broker).await;
    let (mut groups, mut seen) = (Vec::new(), BTreeSet::new());
    for group in request.groups.into_iter().filter(|it| seen.insert(it.group_id.clone())) {
        let group_id = group.group_id.clone();
        groups.push(match describe(&broker, &context, group).await {
            Ok(topics) => ResponseGroup { group_id, topics, ..Default::default() },
            Err((error_code, error_message)) => {
                ResponseGroup { group_id, error_code, error_message, topics: Vec::new() }
            }
        });
    }
    DescribeShareGroupOffsetsResponse { groups, ..Default::default() }
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    RequestGroup { group_id, topics }: RequestGroup,
) -> Result<Vec<ResponseTopic>, Failure> {
    share_access::authorize(broker, context, Operation::Describe, group_id.as_str())?;
    let image = broker.cluster.metadata.owned_image();
    let coordinator = broker.groups.shard_for(&image, &group_id).map_err(failure)?;
    coordinator.confirm_leadership().await.map_err(failure)?;
    // As in Kafka, an unknown group has no offsets, and no error.
    let known = coordinator.serve(|shard, _| shard.groups().share_partitions(&group_id));
    let known: BTreeSet<PartitionKey> = known.map_err(failure)?.into_iter().flatten().collect();
    let mut wanted = BTreeMap::<TopicName, BTreeSet<PartitionIndex>>::new();
    match topics {
        Some(topics) => topics
            .into_iter()
            .for_each(|it| wanted.entry(it.topic_name).or_default().extend(it.partitions)),
        None => {
            for (id, index) in &known {
                if let Some(topic) = image.topics().by_id(*id)
                    && context.may_see(broker, Operation::Describe, Resource::Topic(&topic.name))
                {
                    wanted.entry(topic.name.clone()).or_default().insert(*index);
                }
            }
        }
    }
    let mut topics = Vec::new();
    for (topic_name, indexes) in wanted {
        let error_code =
            topic_access::authorize(broker, context, Operation::Describe, &topic_name).err();
        let topic = image.topics().get(topic_name.as_str()).filter(|_| error_code.is_none());
        let partition = |partition_index| ResponsePartition {
            partition_index,
            start_offset: NO_START_OFFSET,
            error_code: error_code.unwrap_or_default(),
            ..Default::default()
        };
        let topic_id = topic.map(|topic| topic.id).unwrap_or_default();
        topics.push(ResponseTopic {
            topic_name,
            topic_id,
            partitions: indexes.into_iter().map(partition).collect(),
        });
    }
    let all = topics.iter_mut().flat_map(|topic| {
        let topic_id = topic.topic_id;
        topic.partitions.iter_mut().map(move |it| ((topic_id, it.partition_index), it))
    });
    let (keys, partitions): (Vec<_>, Vec<_>) = all.filter(|(key, _)| known.contains(key)).unzip();
    let summarize = |&(topic_id, partition): &PartitionKey| {
        let key = ShareSnapshotKey { group_id: group_id.clone(), topic_id, partition };
        async move { broker.share_coordinator.call(&key, StateRequest::Summarize).await }
    };
    let reads: Vec<_> = keys.iter().map(summarize).collect();
    let summaries: Vec<_> = stream::iter(reads).buffered(READS_IN_FLIGHT_MAX).collect().await;
    // After the summaries, so that no start offset is ahead of its log's end.
    let bounds = broker.shares.log_bounds(&keys).await;
    for ((key, partition), summary) in keys.iter().zip(partitions).zip(summaries) {
        match summary {
            Ok(Some(value)) if value.start_offset >= Offset(0) => {
                partition.leader_epoch = value.leader_epoch;
                (partition.start_offset, partition.lag) = position(&value, bounds.get(key));
            }
            Ok(_) => {}
            // The admin client would take NOT_COORDINATOR for the group coordinator's.
            Err(_) => partition.error_code = ErrorCode::CoordinatorNotAvailable,
        }
    }
    Ok(topics)
}

/// The start offset and the lag. Deleted records don't count, although only a fetch stores that.
fn position(value: &ShareSnapshotValue, log: Option<&Range<Offset>>) -> (Offset, i64) {
    let Some(log) = log else { return (value.start_offset, -1) };
    let unfinished =
        log.end.0 - value.start_offset.0 - i64::from(value.delivery_complete_count.max(0));
    (value.start_offset.max(log.start), unfinished.min(log.end.0 - log.start.0).max(0))
}
