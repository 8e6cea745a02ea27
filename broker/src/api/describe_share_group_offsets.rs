//! DescribeShareGroupOffsets: the start offsets of share groups, and their lag (KIP-1226).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::security::{Operation, Resource};
use coordinator::share::NO_START_OFFSET;
use protocol::{
    PartitionIndex, TopicName,
    api::describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as RequestGroup,
        DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as ResponseGroup,
        DescribeShareGroupOffsetsResponsePartition as ResponsePartition,
        DescribeShareGroupOffsetsResponseTopic as ResponseTopic,
    },
    share_record::ShareSnapshotKey,
};

use super::shared::{
    group_access,
    share_access::{self, Failure, failure},
    topic_access,
};
use crate::{
    api::{Broker, RequestContext},
    coordinators::runtime::Work,
    share_partitions::PartitionKey,
};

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
    let known =
        coordinator.serve(Work::Long, |shard, _| shard.groups().share_partitions(&group_id)).await;
    let known: BTreeSet<PartitionKey> = known.map_err(failure)?.into_iter().flatten().collect();
    let known_topics: BTreeSet<_> = known.iter().map(|(topic_id, _)| *topic_id).collect();

    let mut wanted = BTreeMap::<TopicName, BTreeSet<PartitionIndex>>::new();
    match topics {
        Some(topics) => topics
            .into_iter()
            .for_each(|it| wanted.entry(it.topic_name).or_default().extend(it.partitions)),
        None => {
            for id in &known_topics {
                if let Some(topic) = image.topics().by_id(*id)
                    && context.may_see(broker, Operation::Describe, Resource::Topic(&topic.name))
                {
                    wanted.insert(
                        topic.name.clone(),
                        topic.partitions().map(|(index, _)| index).collect(),
                    );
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
    let (with_state, mut added): (Vec<_>, Vec<_>) = all.partition(|(key, _)| known.contains(key));
    // A mirror copies a start offset for each partition that has one in its source.
    added.retain(|((id, _), _)| {
        known_topics.contains(id) && image.mirrors().topic(*id).is_none_or(|state| state.is_stopped)
    });
    describe_added(broker, added).await;

    let (keys, partitions): (Vec<_>, Vec<_>) = with_state.into_iter().unzip();
    let key = |(topic_id, partition)| ShareSnapshotKey {
        group_id: group_id.clone(),
        topic_id,
        partition,
    };
    let keys: Vec<_> = keys.into_iter().map(key).collect();
    let progress = broker.shares.progress(&keys, broker.config.share.write_timeout).await;

    for (partition, progress) in partitions.into_iter().zip(progress) {
        match progress {
            Ok(Some(progress)) => {
                partition.leader_epoch = progress.leader_epoch;
                partition.start_offset = progress.start_offset;
                partition.lag = progress.lag.unwrap_or(-1);
                partition.pending_dead_letters = progress.pending_dead_letters;
                partition.is_stopped = progress.is_stopped;
            }
            Ok(None) => {}
            Err(error) => partition.error_code = error,
        }
    }
    Ok(topics)
}

/// Describes partitions that a topic has gained since the group's last heartbeat. The group will read them
/// from their start.
async fn describe_added(broker: &Broker, added: Vec<(PartitionKey, &mut ResponsePartition)>) {
    let keys: Vec<_> = added.iter().map(|(key, _)| *key).collect();
    let bounds = broker.shares.log_bounds(&keys).await;

    for (key, partition) in added {
        if let Some(log) = bounds.get(&key) {
            partition.start_offset = log.start;
            partition.lag = (log.end.0 - log.start.0).max(0);
        }
    }
}
