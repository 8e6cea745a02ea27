//! Data written by the released commit 69bfdfb is read back in full and accepts more writes.
//!
//! `tests/fixtures/README.md` describes the data set. Never regenerate it with a later build.

use std::ops::Range;

use bytes::Bytes;
use protocol::{
    ErrorCode, GroupId, Offset, PartitionIndex, ProducerId, Sequence, Timestamp,
    api::{
        consumer_group_describe::ConsumerGroupDescribeRequest,
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, RESOURCE_BROKER, RESOURCE_TOPIC,
            SOURCE_DYNAMIC_BROKER, SOURCE_DYNAMIC_DEFAULT_BROKER, SOURCE_TOPIC,
        },
        describe_groups::DescribeGroupsRequest,
        find_coordinator::{FindCoordinatorRequest, KEY_GROUP},
        metadata::MetadataRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
    records::{BatchBuilder, BatchHeader, BatchOptions, Compression, Record},
};

use crate::{
    client::{Client, Topic, fetch_request, only_partition, produce_request},
    cluster::{self, leader_and_isr, wait_for, wait_for_brokers, wait_for_isr},
    data_set::DataSet,
    node::TestNode,
    records::{headers, records},
};

pub(crate) const DATA_SET: DataSet = DataSet {
    archive: "tests/fixtures/cluster-69bfdfb.tar.gz",
    ended_at: Timestamp(1_798_326_452_000),
};

/// The timestamp of offset 0 in every partition. Each later record is one millisecond newer.
const FIRST_TIMESTAMP_MS: i64 = 1_798_322_400_000;

const SETTINGS: &[&str] = &[
    "min.insync.replicas=2",
    "auto.create.topics.enable=false",
    // The stored member sends no heartbeats, and must outlast the test.
    "group.consumer.max.session.timeout.ms=1800000",
    "group.consumer.session.timeout.ms=1800000",
];

/// The topics named after their codec. Each has two partitions of ten batches of ten records.
const CODECS: [(&str, Compression); 5] = [
    ("none", Compression::None),
    ("gzip", Compression::Gzip),
    ("snappy", Compression::Snappy),
    ("lz4", Compression::Lz4),
    ("zstd", Compression::Zstd),
];

#[tokio::test]
async fn released_data_is_read_back_and_accepts_more_writes() {
    let cluster = Restored::start().await;
    let topics = cluster.topics().await;
    let names: Vec<_> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let expected =
        ["__consumer_offsets", "compacted", "gzip", "lz4", "none", "snappy", "trimmed", "zstd"];
    assert_eq!(names, expected);
    cluster.assert_records(100).await;
    cluster.assert_configs().await;
    cluster.assert_group_members().await;
    cluster.assert_committed("classic-group", 40).await;
    cluster.assert_committed("consumer-group", 60).await;

    let new_producer = cluster.nodes[0].connect().await.producer_id().await;
    for (name, _) in CODECS {
        for partition in 0..2 {
            let old_producer = cluster.resume_producer(name, partition).await;
            assert_ne!(new_producer, old_producer, "a producer id was handed out twice");
        }
    }
    cluster.commit("new-group", 80).await;
    let topic = cluster::create_on(&cluster.nodes[0], "new", &[&[1, 2, 3]], &[]).await;

    let has_checksums = |node: &TestNode| {
        let log = node.partition_dir("gzip", 0);
        !log.exists() || log.join("partition.checksums").exists()
    };
    wait_for("the logs have checksums", async || {
        cluster.nodes.iter().all(has_checksums).then_some(())
    })
    .await;

    // The files now mix the writes of both builds.
    let cluster = cluster.kill_and_restart().await;
    cluster.assert_records(110).await;
    cluster.assert_configs().await;
    for (group, offset) in [("classic-group", 40), ("consumer-group", 60), ("new-group", 80)] {
        cluster.assert_committed(group, offset).await;
    }
    assert_eq!(cluster.topic("new").await.id, topic.id);
}

/// The record that the data set has at an offset.
fn record(topic: &str, partition: i32, offset: i64) -> Record {
    let is_compacted = topic == "compacted";
    let key = if is_compacted && offset < 100 { offset % 15 } else { offset };
    let is_tombstone = is_compacted && offset == 99;
    Record {
        offset: Offset(offset),
        timestamp: Timestamp(FIRST_TIMESTAMP_MS + offset),
        key: Some(format!("key-{key}").into()),
        value: (!is_tombstone).then(|| format!("{topic}/{partition}/{offset};").repeat(4).into()),
        headers: vec![("n".to_owned(), Some(offset.to_string().into()))],
    }
}

/// Three nodes of this build on a copy of the data set.
struct Restored {
    nodes: Vec<TestNode>,
}

impl Restored {
    async fn start() -> Self {
        let hosts = DATA_SET.unpack(SETTINGS);
        Self::once_registered(cluster::start(hosts).await).await
    }

    async fn kill_and_restart(self) -> Self {
        let mut hosts = Vec::new();
        for node in self.nodes {
            hosts.push(node.kill().await);
        }
        Self::once_registered(cluster::start(hosts).await).await
    }

    async fn once_registered(nodes: Vec<TestNode>) -> Self {
        for node in &nodes {
            wait_for_brokers(node, &[1, 2, 3]).await;
        }
        Self { nodes }
    }

    /// All topics, sorted by name.
    async fn topics(&self) -> Vec<Topic> {
        let request = MetadataRequest { topics: None, ..Default::default() };
        let listed = self.nodes[0].connect().await.call(12, &request).await.topics.into_iter();
        let mut topics: Vec<_> =
            listed.map(|topic| Topic { name: topic.name.unwrap(), id: topic.topic_id }).collect();
        topics.sort_by(|a, b| a.name.as_str().cmp(b.name.as_str()));
        topics
    }

    async fn topic(&self, name: &str) -> Topic {
        self.topics().await.into_iter().find(|topic| topic.name.as_str() == name).unwrap()
    }

    async fn connect(&self, node_id: i32) -> Option<Client> {
        Some(self.nodes.get(usize::try_from(node_id - 1).ok()?)?.connect().await)
    }

    async fn leader(&self, topic: &Topic, partition: i32) -> Option<Client> {
        self.connect(leader_and_isr(&self.nodes[0], topic, partition).await?.0).await
    }

    async fn coordinator(&self, group: &str) -> Option<Client> {
        let request = FindCoordinatorRequest {
            key_type: KEY_GROUP,
            coordinator_keys: vec![group.to_owned()],
            ..Default::default()
        };
        let found = self.nodes[0].connect().await.call(6, &request).await;
        self.connect(found.coordinators[0].node_id.0).await
    }

    /// Fetches a partition whose log start offset and high watermark must be the ends of `offsets`.
    async fn fetch(
        &self,
        name: &str,
        partition: i32,
        offsets: Range<i64>,
    ) -> (Vec<BatchHeader>, Vec<Record>) {
        let topic = self.topic(name).await;
        wait_for_isr(&self.nodes[0], &topic, partition, &[1, 2, 3]).await;
        let (mut batches, mut fetched) = (Vec::<BatchHeader>::new(), Vec::new());
        let mut next = offsets.start;
        while next < offsets.end {
            let request = fetch_request(&topic, &[(partition, next)]);
            let goal = format!("{name}-{partition} is served up to offset {}", offsets.end);
            let data = wait_for(&goal, async || {
                let mut leader = self.leader(&topic, partition).await?;
                let data = only_partition(leader.call(18, &request).await);
                (data.error_code.is_none() && data.high_watermark.0 == offsets.end).then_some(data)
            })
            .await;
            assert_eq!(data.log_start_offset.0, offsets.start, "{name}-{partition}");
            let headers = headers(data.records.as_ref());
            next = headers.last().expect("a batch below the high watermark").next_offset().0;
            batches.extend(headers);
            fetched.extend(records(data.records.as_ref()));
        }
        // The log start offset may lie inside the first batch.
        fetched.retain(|record| record.offset.0 >= offsets.start);
        (batches, fetched)
    }

    /// Checks every record. The topics named after their codec end at `end`.
    async fn assert_records(&self, end: i64) {
        let expected = |name: &str, partition, offsets: Range<i64>| -> Vec<Record> {
            offsets.map(|offset| record(name, partition, offset)).collect()
        };
        for (name, codec) in CODECS {
            for partition in 0..2 {
                let (batches, fetched) = self.fetch(name, partition, 0..end).await;
                assert_eq!(fetched, expected(name, partition, 0..end));
                assert!(batches.iter().all(|batch| batch.attributes.compression() == Ok(codec)));
            }
        }
        assert_eq!(self.fetch("trimmed", 0, 35..100).await.1, expected("trimmed", 0, 35..100));
        assert_eq!(self.fetch("compacted", 0, 0..200).await.1, expected("compacted", 0, 85..200));
    }

    async fn assert_configs(&self) {
        let (topic, broker) = (RESOURCE_TOPIC, RESOURCE_BROKER);
        let mut client = self.nodes[1].connect().await;
        for (resource_type, name, key, value, source) in [
            (topic, "compacted", "cleanup.policy", "compact", SOURCE_TOPIC),
            (topic, "zstd", "retention.ms", "-1", SOURCE_TOPIC),
            (topic, "gzip", "max.message.bytes", "500000", SOURCE_TOPIC),
            (topic, "zstd", "max.message.bytes", "900000", SOURCE_DYNAMIC_DEFAULT_BROKER),
            (broker, "2", "log.cleaner.min.cleanable.ratio", "0.25", SOURCE_DYNAMIC_BROKER),
        ] {
            let resource = DescribeConfigsResource {
                resource_type,
                resource_name: name.to_owned(),
                configuration_keys: Some(vec![key.to_owned()]),
            };
            let request =
                DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
            let config = client.call(4, &request).await.results.remove(0).configs.remove(0);
            let found = (config.value.as_deref(), config.config_source);
            assert_eq!(found, (Some(value), source), "{key} of {name}");
        }
    }

    /// Each group still has its one member, which owns all four partitions.
    async fn assert_group_members(&self) {
        let groups = vec![GroupId::from("classic-group")];
        let request = DescribeGroupsRequest { groups, ..Default::default() };
        let classic = wait_for("the classic group is loaded", async || {
            let mut coordinator = self.coordinator("classic-group").await?;
            let group = coordinator.call(5, &request).await.groups.remove(0);
            group.error_code.is_none().then_some(group)
        })
        .await;
        assert_eq!((classic.group_state.as_str(), classic.members.len()), ("Stable", 1));
        assert_eq!(classic.members[0].client_id, "classic-member");
        assert!(!classic.members[0].member_assignment.is_empty());

        let group_ids = vec![GroupId::from("consumer-group")];
        let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
        let consumer = wait_for("the consumer group is loaded", async || {
            let mut coordinator = self.coordinator("consumer-group").await?;
            let group = coordinator.call(1, &request).await.groups.remove(0);
            group.error_code.is_none().then_some(group)
        })
        .await;
        assert_eq!(consumer.members.len(), 1);
        assert_eq!(consumer.members[0].client_id, "consumer-member");
        let assigned = &consumer.members[0].assignment.topic_partitions;
        assert_eq!(assigned.iter().map(|topic| topic.partitions.len()).collect::<Vec<_>>(), [2, 2]);
    }

    /// The group has committed `base` plus the partition's index, in `gzip` and `zstd`.
    async fn assert_committed(&self, group: &str, base: i64) {
        let all = OffsetFetchRequestGroup { group_id: GroupId::from(group), ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![all], ..Default::default() };
        let response = wait_for(&format!("the offsets of {group} are loaded"), async || {
            let response = self.coordinator(group).await?.call(9, &request).await.groups.remove(0);
            response.error_code.is_none().then_some(response)
        })
        .await;
        let mut committed = Vec::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                let name = format!("{}/{}", topic.name, partition.partition_index.0);
                // confluent-kafka includes the terminator of its C string.
                assert_eq!(partition.metadata, Some(format!("{name}\0")));
                committed.push((name, partition.committed_offset.0 - base));
            }
        }
        committed.sort();
        let expected = [("gzip/0", 0), ("gzip/1", 1), ("zstd/0", 0), ("zstd/1", 1)];
        assert_eq!(committed, expected.map(|(name, offset)| (name.to_owned(), offset)), "{group}");
    }

    /// Commits the offsets that [`Self::assert_committed`] expects.
    async fn commit(&self, group: &str, base: i64) {
        let topic = |name: &str| OffsetCommitRequestTopic {
            name: name.into(),
            partitions: (0..2)
                .map(|index| OffsetCommitRequestPartition {
                    partition_index: PartitionIndex(index),
                    committed_offset: Offset(base + i64::from(index)),
                    committed_metadata: Some(format!("{name}/{index}\0")),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: GroupId::from(group),
            topics: vec![topic("gzip"), topic("zstd")],
            ..Default::default()
        };
        wait_for(&format!("{group} commits"), async || {
            let response = self.coordinator(group).await?.call(9, &request).await;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.all(|partition| partition.error_code.is_none()).then_some(())
        })
        .await;
    }

    /// Continues as the partition's idempotent producer: retries of its last two batches are
    /// duplicates, a sequence gap is refused, and the next batch is appended. Returns its id.
    async fn resume_producer(&self, name: &str, partition: i32) -> ProducerId {
        let topic = self.topic(name).await;
        let last = self.fetch(name, partition, 0..100).await.0.pop().unwrap();
        // The producer wrote the whole partition, so its sequence numbers equal the offsets.
        for (first, expected) in [
            (80, (ErrorCode::None, 80)),
            (90, (ErrorCode::None, 90)),
            (110, (ErrorCode::OutOfOrderSequenceNumber, -1)),
            (100, (ErrorCode::None, 100)),
        ] {
            let batch = batch_after(&last, name, partition, first);
            let request = produce_request(-1, &topic, &[(partition, batch)]);
            let response = wait_for(&format!("{name}-{partition} has a leader"), async || {
                let mut response = self.leader(&topic, partition).await?.call(13, &request).await;
                let response = response.responses.remove(0).partition_responses.remove(0);
                let retriable = [ErrorCode::NotLeaderOrFollower, ErrorCode::NotEnoughReplicas];
                (!retriable.contains(&response.error_code)).then_some(response)
            })
            .await;
            let found = (response.error_code, response.base_offset.0);
            assert_eq!(found, expected, "sequence {first} of {name}-{partition}");
        }
        last.producer_id
    }
}

/// Ten records from sequence number `first` on, with the producer and codec of a stored batch.
fn batch_after(stored: &BatchHeader, topic: &str, partition: i32, first: i32) -> Bytes {
    let mut builder = BatchBuilder::new();
    for offset in first..first + 10 {
        let Record { timestamp, key, value, headers, .. } = record(topic, partition, offset.into());
        builder.append(timestamp, key.as_deref(), value.as_deref(), &headers);
    }
    builder.finish(&BatchOptions {
        compression: stored.attributes.compression().unwrap(),
        producer_id: stored.producer_id,
        producer_epoch: stored.producer_epoch,
        base_sequence: Sequence(first),
        ..BatchOptions::default()
    })
}
