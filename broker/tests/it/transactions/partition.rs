//! A partition's side of transactions: fetches and lookups by isolation level, retention,
//! compaction, markers under any topic configuration, and a follower that takes over.

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode, Offset, Timestamp,
    TransactionProtocol::{V1, V2},
    api::{
        fetch::{FetchRequest, PartitionData},
        list_offsets::{
            EARLIEST, LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
            MAX_TIMESTAMP,
        },
    },
};
use simdisk::SimDisk;

use super::{SMALL_INTERNAL_TOPICS, node_with_topic, producer::Producer, stable_values};
use crate::{
    client::{Client, Topic, fetch_request, only_partition},
    cluster::{create_on, start_three, wait_for, wait_for_brokers, wait_for_new_leader},
    node::{Host, TestNode, files},
    records::{batch, batch_at, batch_of_size, headers, now},
};

/// The smallest `segment.bytes` that Kafka allows, and more than half of it.
const SMALL_SEGMENTS: (&str, &str) = ("segment.bytes", "1048576");
const LARGE_BYTES: usize = 700_000;

fn committed_fetch(topic: &Topic, offset: i64) -> FetchRequest {
    FetchRequest { isolation_level: 1, ..fetch_request(topic, &[(0, offset)]) }
}

fn aborted_first_offsets(data: &PartitionData) -> Vec<i64> {
    data.aborted_transactions.iter().flatten().map(|aborted| aborted.first_offset.0).collect()
}

async fn committed_offset_for(client: &mut Client, topic: &Topic, timestamp: Timestamp) -> i64 {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: topic.name.clone(), partitions }];
    let request = ListOffsetsRequest { topics, isolation_level: 1, ..Default::default() };
    let found = client.call(11, &request).await.topics.remove(0).partitions.remove(0);
    assert_eq!(found.error_code, ErrorCode::None);
    found.offset.0
}

#[tokio::test]
async fn marker_wakes_a_parked_session_fetch_with_its_aborted_list() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut producer = Producer::init(&node, "app", V2).await;
    producer.send(&node, &topic, &"x".repeat(2000)).await;
    let mut client = node.connect().await;
    let first = FetchRequest { session_epoch: 0, ..committed_fetch(&topic, 0) };
    let session_id = client.call(18, &first).await.session_id;
    assert_ne!(session_id, 0);
    // The marker alone is smaller than `min_bytes`.
    let parked = FetchRequest {
        session_id,
        session_epoch: 1,
        min_bytes: 1000,
        max_wait_ms: 600_000,
        topics: Vec::new(),
        ..first
    };
    let id = client.send(18, &parked).await;
    assert!(client.is_silent_for(Duration::from_millis(50)).await);
    producer.end(false).await;
    let data = only_partition(client.receive::<FetchRequest>(18, id).await);
    assert_eq!((data.last_stable_offset, aborted_first_offsets(&data)), (Offset(2), vec![0]));
}

#[tokio::test]
async fn read_committed_lookups_end_at_the_last_stable_offset() {
    let (node, topic) = node_with_topic(&[]).await;
    let mut client = node.connect().await;
    let (early, late) = (Timestamp(now().0 - 600_000), Timestamp(now().0 + 600_000));
    client.append(&topic, batch_at(early, "before")).await;
    let mut producer = Producer::init(&node, "app", V1).await;
    producer.send(&node, &topic, "open").await;
    client.append(&topic, batch_at(late, "after")).await;
    assert_eq!(client.list_offset(11, &topic, LATEST).await.offset, Offset(3));
    for (timestamp, offset) in [(LATEST, 1), (early, 0), (late, -1), (MAX_TIMESTAMP, -1)] {
        assert_eq!(committed_offset_for(&mut client, &topic, timestamp).await, offset);
    }
    producer.end(true).await;
    assert_eq!(stable_values(&node, &topic).await, ["before", "open", "after"]);
    for (timestamp, offset) in [(LATEST, 4), (late, 2), (MAX_TIMESTAMP, 2)] {
        assert_eq!(committed_offset_for(&mut client, &topic, timestamp).await, offset);
    }
}

#[tokio::test]
async fn retention_stops_at_the_last_stable_offset() {
    let (node, _) = node_with_topic(&["log.retention.check.interval.ms=20"]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[SMALL_SEGMENTS, ("retention.bytes", "0")]).await;
    let mut producers = Vec::new();
    for id in ["first", "second"] {
        let mut producer = Producer::init(&node, id, V2).await;
        producer.send(&node, &topic, &"x".repeat(LARGE_BYTES)).await;
        producers.push(producer);
    }
    client.append(&topic, batch_of_size(LARGE_BYTES)).await;
    for (first_offset, producer) in (0..).map(Offset).zip(&mut producers) {
        assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, first_offset);
        producer.end(true).await;
        wait_for("retention passes the transaction", async || {
            (client.list_offset(11, &topic, EARLIEST).await.offset > first_offset).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn compaction_drops_aborted_records_and_keeps_the_committed_value() {
    let settings =
        ["log.cleaner.backoff.ms=20", "replica.high.watermark.checkpoint.interval.ms=20"];
    let (node, _) = node_with_topic(&settings).await;
    let mut client = node.connect().await;
    let configs =
        [SMALL_SEGMENTS, ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
    let topic = client.create_topic("t", 1, &configs).await;
    let mut producer = Producer::init(&node, "app", V2).await;
    // All records have the same key.
    for (value, committed) in [("old", true), ("new", true), (&"a".repeat(LARGE_BYTES), false)] {
        producer.send(&node, &topic, value).await;
        producer.end(committed).await;
    }
    assert_eq!(stable_values(&node, &topic).await, ["old", "new"]);
    client.append(&topic, batch_of_size(LARGE_BYTES)).await;
    let data = wait_for("the first segment is compacted", async || {
        let data = only_partition(client.call(18, &committed_fetch(&topic, 0)).await);
        (data.records.as_ref()?.len() < LARGE_BYTES).then_some(data)
    })
    .await;
    assert_eq!(aborted_first_offsets(&data), [0; 0]);
    // The second value is that of the batch that rolled the segment.
    let values = stable_values(&node, &topic).await;
    assert_eq!(Vec::from_iter(values.iter().map(|value| &value[..3])), ["new", "xxx"]);
}

#[tokio::test]
async fn marker_ignores_the_topics_codec_and_limits() {
    let (node, _) = node_with_topic(&[]).await;
    let mut client = node.connect().await;
    let smaller_than_a_marker = batch(&["v"]).len().to_string();
    for (name, value) in [
        ("max.message.bytes", smaller_than_a_marker.as_str()),
        ("compression.type", "gzip"),
        ("message.timestamp.type", "LogAppendTime"),
    ] {
        let topic = client.create_topic(name, 1, &[(name, value)]).await;
        let mut producer = Producer::init(&node, name, V2).await;
        producer.send(&node, &topic, "v").await;
        producer.end(true).await;
        assert_eq!(stable_values(&node, &topic).await, ["v"]);
        let marker = headers(client.fetch(&topic, 1).await.records.as_ref())[0];
        assert_eq!(marker.size_in_bytes(), 78, "{name}");
    }
}

#[tokio::test]
async fn transaction_ends_on_an_almost_full_disk() {
    let disk = SimDisk::new(1);
    let settings = [SMALL_INTERNAL_TOPICS, &["ottla.log.dir.free.bytes.min=1000000"]].concat();
    let node = Host::with_disk(Arc::new(disk.clone()), &settings).start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let probe = client.create_topic("probe", 1, &[]).await;
    let mut producer = Producer::init(&node, "app", V1).await;
    producer.send(&node, &topic, "v").await;
    disk.limit_free_space(900_000);
    wait_for("produce is refused", async || {
        let error = client.produce(&probe, batch(&["probe"])).await.error_code;
        (error == ErrorCode::KafkaStorageError).then_some(())
    })
    .await;
    producer.end(true).await;
    assert_eq!(stable_values(&node, &topic).await, ["v"]);
}

#[tokio::test]
async fn follower_that_takes_over_knows_the_aborted_transactions() {
    let mut nodes: Vec<TestNode> = start_three(SMALL_INTERNAL_TOPICS).await;
    for node in &nodes {
        wait_for_brokers(node, &[1, 2, 3]).await;
    }
    let topic = create_on(&nodes[0], "t", &[&[1, 2]], &[]).await;
    let mut producer = Producer::init(&nodes[0], "app", V1).await;
    for (value, committed) in [("aborted", false), ("committed", true)] {
        producer.send(&nodes[0], &topic, value).await;
        producer.end(committed).await;
    }
    producer.wait_for_state("CompleteCommit").await;
    let old_leader = nodes.remove(0).stop().await;
    assert_eq!(files(&old_leader.log_dir().join("t-0"), ".txnindex").len(), 1);
    assert_eq!(wait_for_new_leader(&nodes[0], &topic, 0, 1).await, 2);
    wait_for("the new leader serves the committed record", async || {
        let values = stable_values(&nodes[0], &topic).await;
        assert!(!values.contains(&"aborted".to_owned()));
        (values == ["committed"]).then_some(())
    })
    .await;
}
