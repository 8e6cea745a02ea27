//! Reads the starts or the ends of many partitions, from all leaders at once.

use std::collections::BTreeMap;

use client::{Error, metadata_cache::Leader};
use futures_util::future::join_all;
use metadata::SCHEMAS_TOPIC;
use protocol::{
    BrokerId, Offset, Timestamp, TopicPartition,
    api::list_offsets::{
        EARLIEST, LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse,
        ListOffsetsTopic,
    },
    limit,
    variation::Limit,
};

use super::source::{Source, check, omitted};

/// The most partitions in one request.
const PARTITIONS_MAX: Limit = limit!(5000, 8..=32);

/// A partition, and the leader that must respond for it.
pub(super) type Led = (TopicPartition, Leader);

/// A result for each requested partition.
pub(super) type Found = BTreeMap<TopicPartition, Result<Offset, Error>>;

/// The log start offsets.
pub(super) async fn starts(source: &Source, partitions: &[Led]) -> Found {
    read(source, partitions, EARLIEST).await
}

/// The high watermarks. That of `_schemas` is read last, so that it covers the schema of every record.
pub(super) async fn ends(source: &Source, partitions: &[Led]) -> Found {
    let (schemas, others): (Vec<Led>, Vec<Led>) =
        partitions.iter().cloned().partition(|(at, _)| at.topic.as_str() == SCHEMAS_TOPIC);

    let mut found = read(source, &others, LATEST).await;
    found.extend(read(source, &schemas, LATEST).await);
    found
}

async fn read(source: &Source, partitions: &[Led], timestamp: Timestamp) -> Found {
    let mut by_leader = BTreeMap::<BrokerId, Vec<Led>>::new();
    for (at, leader) in partitions {
        by_leader.entry(leader.id).or_default().push((at.clone(), *leader));
    }

    let mut reads = Vec::new();
    for (broker, led) in by_leader {
        reads.push(read_from(source, broker, led, timestamp));
    }
    join_all(reads).await.into_iter().flatten().collect()
}

async fn read_from(
    source: &Source,
    broker: BrokerId,
    partitions: Vec<Led>,
    timestamp: Timestamp,
) -> Found {
    let timeout_ms = i32::try_from(source.request_timeout().as_millis()).unwrap_or(i32::MAX);

    let mut found = Found::new();
    for chunk in partitions.chunks(PARTITIONS_MAX.get()) {
        let request = ListOffsetsRequest { timeout_ms, ..request(chunk, timestamp) };
        match source.call(broker, &request).await {
            Ok(response) => found.extend(results(chunk, response)),
            // A silent broker would cost each further request its whole timeout.
            Err(error) => {
                for (at, _) in &partitions {
                    found.entry(at.clone()).or_insert_with(|| Err(error.clone()));
                }
                break;
            }
        }
    }
    found
}

/// A consumer's request at read_uncommitted, which only the leader of the expected epoch serves.
fn request(partitions: &[Led], timestamp: Timestamp) -> ListOffsetsRequest {
    let mut topics = Vec::<ListOffsetsTopic>::new();
    for (at, leader) in partitions {
        let partition = ListOffsetsPartition {
            partition_index: at.partition,
            current_leader_epoch: leader.epoch,
            timestamp,
        };
        match topics.last_mut().filter(|last| last.name == at.topic) {
            Some(last) => last.partitions.push(partition),
            None => {
                topics
                    .push(ListOffsetsTopic { name: at.topic.clone(), partitions: vec![partition] });
            }
        }
    }
    ListOffsetsRequest { replica_id: BrokerId(-1), isolation_level: 0, topics, timeout_ms: 0 }
}

fn results(requested: &[Led], response: ListOffsetsResponse) -> Found {
    let mut responses = BTreeMap::new();
    for topic in response.topics {
        for found in topic.partitions {
            let at = TopicPartition { topic: topic.name.clone(), partition: found.partition_index };
            responses.insert(at, found);
        }
    }

    let result = |at: &TopicPartition| {
        let found = responses.get(at).ok_or_else(|| omitted(at))?;
        check(found.error_code, at, None)?;
        if found.offset.0 < 0 { Err(omitted(at)) } else { Ok(found.offset) }
    };
    requested.iter().map(|(at, _)| (at.clone(), result(at))).collect()
}

#[cfg(test)]
mod tests {
    use protocol::{
        ErrorCode, LeaderEpoch, PartitionIndex,
        api::list_offsets::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
    };

    use super::*;

    fn led(topic: &str, index: i32) -> Led {
        let at = TopicPartition { topic: topic.into(), partition: PartitionIndex(index) };
        (at, Leader { id: BrokerId(1), epoch: LeaderEpoch(7) })
    }

    #[test]
    fn request_names_each_topic_once_and_fences_other_epochs() {
        let request = request(&[led("a", 0), led("a", 2), led("b", 1)], LATEST);

        assert_eq!(
            Vec::from_iter(request.topics.iter().map(|topic| topic.partitions.len())),
            [2, 1]
        );
        assert_eq!(request.topics[1].partitions[0].current_leader_epoch, LeaderEpoch(7));
    }

    #[test]
    fn partition_without_a_valid_offset_fails() {
        let partition = |index, error_code, offset| ListOffsetsPartitionResponse {
            partition_index: PartitionIndex(index),
            error_code,
            offset: Offset(offset),
            ..Default::default()
        };
        let partitions = vec![
            partition(0, ErrorCode::None, 5),
            partition(1, ErrorCode::OffsetNotAvailable, 5),
            partition(2, ErrorCode::None, -1),
        ];
        let topics = vec![ListOffsetsTopicResponse { name: "a".into(), partitions }];

        let requested = [0, 1, 2, 3].map(|index| led("a", index));
        let found = results(&requested, ListOffsetsResponse { topics, ..Default::default() });
        let offsets = Vec::from_iter(found.into_values().map(Result::ok));
        assert_eq!(offsets, [Some(Offset(5)), None, None, None]);
    }
}
