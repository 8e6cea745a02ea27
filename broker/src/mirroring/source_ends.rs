//! Compares the ends of the copies with those of the source's logs.
//!
//! A mirror reads only up to the source's high watermark. That stands still while the ISR is below its minimum, although
//! the leader goes on acknowledging writes with `acks=1`. So the log end offset counts too.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::{Connection, Endpoint};
use futures_util::future::try_join_all;
use metadata::{ClusterImage, Topic};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicName, TopicPartition,
    api::describe_replicas::{DescribeReplicasRequest, PARTITIONS_MAX},
};
use tokio::time::timeout;

use super::{
    Mirror, Problem,
    comparison::{Comparison, Kind},
    partition_copy::millis,
    problem,
    router::Leaders,
    source::{self, Bound},
};

/// How long the search for the status may delay the coordinator's other work.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);

/// Has the source confirm the `ends` of the topics' partitions. Returns the partitions that it has not confirmed.
pub(super) async fn confirm(
    mirror: &Mirror,
    image: &ClusterImage,
    topics: &[&Topic],
    ends: &BTreeMap<TopicPartition, Offset>,
    comparison: &mut Comparison,
) -> Result<BTreeSet<TopicPartition>, Problem> {
    let mut unconfirmed: BTreeSet<_> = ends.keys().cloned().collect();
    let mut queries = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (name, (epoch, leader)) in leaders(mirror, image, topics).await? {
        unconfirmed.insert(name.clone());
        queries.entry(leader).or_default().insert(name, epoch);
    }
    for (leader, partitions) in &queries {
        let Some(leader) = leader else { continue };
        let connection = mirror.source.connection(leader).await?;
        let log_ends = log_ends(&connection, image, partitions).await?;
        for (name, committed) in
            source::list_offsets(&connection, Bound::HighWatermark, partitions).await?
        {
            let Some(end) = committed.ok().filter(|end| ends.get(&name) == Some(end)) else {
                continue;
            };
            let difference = format!("uncommitted:{}", name.topic);
            match log_ends[&name].map(|log_end| log_end.0.saturating_sub(end.0)) {
                Ok(..=0) => {}
                Ok(count) => {
                    comparison.count(Kind::Records, 0, count);
                    comparison.block(difference, problem(
                        format!("the source has {count} record(s) above the high watermark of {name}, which it may have acknowledged"),
                        "restore that partition's minimum ISR in the source, or lower its min.insync.replicas, and they are copied",
                    ));
                }
                Err(error) if error.is_retriable() => continue,
                Err(error) => comparison.warn(difference, problem(
                    format!("the source does not say whether {name} has records above its high watermark: {error}"),
                    "check that the partition has its minimum ISR in the source",
                )),
            }
            unconfirmed.remove(&name);
        }
    }
    Ok(unconfirmed)
}

/// The log end offset of each partition on one broker of the source.
///
/// Ottla's ListOffsets shows it only with ClusterAction, and its DescribeReplicas with Describe. That
/// checks no leader epoch, but the request for the high watermark does.
async fn log_ends(
    connection: &Connection,
    image: &ClusterImage,
    partitions: &BTreeMap<TopicPartition, LeaderEpoch>,
) -> Result<BTreeMap<TopicPartition, Result<Offset, ErrorCode>>, Problem> {
    if connection.version_of::<DescribeReplicasRequest>().is_err() {
        return source::list_offsets(connection, Bound::LogEnd, partitions).await;
    }

    let mut ends = BTreeMap::new();
    let mut topics = BTreeMap::<&TopicName, Vec<PartitionIndex>>::new();
    for name in partitions.keys() {
        // A partition that no response lists is tried again.
        ends.insert(name.clone(), Err(ErrorCode::NotLeaderOrFollower));
        topics.entry(&name.topic).or_default().push(name.partition);
    }

    for (topic, indexes) in topics {
        let copy = image.topics().get(topic.as_str());
        let Some(mirrored) = copy.and_then(|copy| image.mirrors().topic(copy.id)) else { continue };
        for chunk in indexes.chunks(PARTITIONS_MAX) {
            let request = DescribeReplicasRequest {
                topic_id: mirrored.source_topic_id,
                partitions: chunk.to_vec(),
                ..DescribeReplicasRequest::default()
            };
            let response =
                connection.call(&request).await.map_err(|error| source::failed(&error))?;

            for replica in response.replicas {
                let name =
                    TopicPartition { topic: topic.clone(), partition: replica.partition_index };
                let end = match replica.error_code {
                    ErrorCode::None => Ok(replica.log_end_offset),
                    error => Err(error),
                };
                ends.entry(name).and_modify(|known| *known = end);
            }
        }
    }
    Ok(ends)
}

/// Looks for records above the high watermarks that stand still in these topics, for the status.
pub(super) async fn find_uncommitted(
    mirror: &Mirror,
    names: &[TopicName],
    comparison: &mut Comparison,
) {
    if names.is_empty() {
        return;
    }
    let (image, reports) =
        (mirror.context.cluster.metadata.owned_image(), mirror.partitions().await);
    let topics: Vec<_> =
        names.iter().filter_map(|name| image.topics().get(name.as_str())).collect();
    let quiet = reports.iter().filter(|(_, it)| it.quiet_ms >= millis(mirror.config.quiet_period));
    let ends = quiet.filter_map(|(&(id, partition), it)| {
        Some((
            TopicPartition { topic: image.topics().by_id(id)?.name.clone(), partition },
            it.source_end_offset,
        ))
    });
    let _reported_by_the_partitions =
        timeout(SEARCH_TIME_MAX, confirm(mirror, &image, &topics, &ends.collect(), comparison))
            .await;
}

/// A deposed leader of the source may have looked quiet, so every broker's metadata counts, and the highest leader epoch
/// wins.
async fn leaders(
    mirror: &Mirror,
    image: &ClusterImage,
    topics: &[&Topic],
) -> Result<BTreeMap<TopicPartition, (LeaderEpoch, Option<Endpoint>)>, Problem> {
    let source = &mirror.source;
    let names: &Vec<_> = &topics.iter().map(|topic| topic.name.clone()).collect();
    let brokers: Vec<_> =
        source.metadata(Some(&[])).await?.brokers.iter().map(source::endpoint).collect();
    let responses = brokers.iter().map(|broker| async move {
        source.metadata_from(&source.connection(broker).await?, Some(names)).await
    });
    let mut leaders: BTreeMap<TopicPartition, (LeaderEpoch, Option<Endpoint>)> = BTreeMap::new();
    for response in &try_join_all(responses.collect::<Vec<_>>()).await? {
        let view = Leaders::new(response);
        for topic in topics {
            let id =
                image.mirrors().topic(topic.id).map(|it| it.source_topic_id).unwrap_or_default();
            let of_topic = |problem| Problem { topic: Some(topic.name.clone()), ..problem };
            for partition in &view.topic(&topic.name, id).map_err(of_topic)?.partitions {
                let name = TopicPartition {
                    topic: topic.name.clone(),
                    partition: partition.partition_index,
                };
                let leader =
                    (partition.leader_epoch, view.brokers.get(&partition.leader_id).cloned());
                let known = leaders.entry(name).or_insert_with(|| leader.clone());
                *known = leader.max(known.clone());
            }
        }
    }
    Ok(leaders)
}
