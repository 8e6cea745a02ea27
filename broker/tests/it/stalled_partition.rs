//! A roll, retention, compaction or truncation that waits for the device does not block unrelated
//! requests.
//! A test node has a single async worker, so a wait on it, or under a lock that it needs, would stop every request. Each test opens the gate only after the other requests have succeeded.
//! A test node has a single async worker, so a wait on it, or under a lock that it needs, would stop
//! every request. Each test opens the gate only after the other requests have succeeded.

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp,
    api::{
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        list_offsets::{EARLIEST, LATEST},
        offset_commit::OffsetCommitRequestPartition,
        produce::ProduceRequest,
    },
};

use crate::{
    client::{Client, Topic, UNSYNCED, produce_request},
    cluster::{self, create_on, produce_until_acknowledged, wait_for, wait_for_isr},
    gated_disk::GatedDisk,
    groups::{SINGLE_NODE, commit_as_non_member, wait_for_coordinator},
    node::{Host, TestNode, files},
    records::{batch, batch_at, batch_of_size, headers, now},
};

const SEGMENT_BYTES: (&str, &str) = ("segment.bytes", "1048576");

/// More than half of a segment.
const BATCH_BYTES: usize = 700_000;

/// Starts a node whose disk can stall for the paths that contain `pattern`.
async fn start(pattern: &'static str, settings: &[&str]) -> (TestNode, Client, GatedDisk) {
    let disk = GatedDisk::for_paths_with(pattern);
    let node = Host::with_disk(Arc::new(disk.clone()), settings).start().await;
    let client = node.connect().await;
    (node, client, disk)
}

async fn wait_for_stall(disk: &GatedDisk) {
    wait_for("a call waits for the device", async || disk.has_waiter().then_some(())).await;
}

/// Creates, rolls, syncs and reads another partition in the same log directory.
async fn assert_others_are_served(client: &mut Client) {
    let other = client.create_topic("other", 1, &[SEGMENT_BYTES, ("flush.messages", "1")]).await;
    for offset in 0..2 {
        assert_eq!(client.append(&other, batch_of_size(BATCH_BYTES)).await, Offset(offset));
        assert_eq!(first_offset(client, &other, offset).await, Offset(offset));
    }
}

/// The base offset of the first batch that a fetch returns.
async fn first_offset(client: &mut Client, topic: &Topic, offset: i64) -> Offset {
    let data = client.fetch(topic, offset).await;
    assert_eq!(data.error_code, ErrorCode::None);
    headers(data.records.as_ref())[0].base_offset
}

#[tokio::test]
async fn stalled_roll_blocks_only_later_appends_and_keeps_their_order() {
    let (node, mut client, disk) = start("stalled-0", &[]).await;
    let topic = client.create_topic("stalled", 1, &[SEGMENT_BYTES]).await;
    client.append(&topic, batch_of_size(BATCH_BYTES)).await;

    disk.close();
    let mut producer = node.connect().await;
    let mut requests = Vec::new();
    // The small batches would fit into the old segment.
    for batch in [batch_of_size(BATCH_BYTES), batch(&["a"]), batch(&["b"])] {
        requests.push(producer.send(13, &produce_request(1, &topic, &[(0, batch)])).await);
    }
    wait_for_stall(&disk).await;
    assert_others_are_served(&mut client).await;
    assert_eq!(first_offset(&mut client, &topic, 0).await, Offset(0));
    assert_eq!(client.list_offset(11, &topic, LATEST).await.offset, Offset(1));

    disk.open_again();
    for (offset, request) in (1..).zip(requests) {
        let response = producer.receive::<ProduceRequest>(13, request).await;
        let appended = &response.responses[0].partition_responses[0];
        assert_eq!((appended.error_code, appended.base_offset), (ErrorCode::None, Offset(offset)));
    }
}

#[tokio::test]
async fn roll_finishes_after_its_producer_disconnects() {
    let (node, mut client, disk) = start("stalled-0", &[]).await;
    let topic = client.create_topic("stalled", 1, &[]).await;
    disk.close();
    let mut producer = node.connect().await;
    producer.send(13, &produce_request(1, &topic, &[(0, batch(&["lost"]))])).await;
    wait_for_stall(&disk).await;
    producer.finish_sending().await;
    assert!(producer.is_closed().await);
    disk.open_again();
    assert_eq!(client.append(&topic, batch(&["kept"])).await, Offset(0));
}

#[tokio::test]
async fn stalled_retention_blocks_no_append_roll_or_read() {
    let settings = ["log.retention.check.interval.ms=20", crate::retention::BY_TIMESTAMPS];
    let (node, mut client, disk) = start(".deleted", &settings).await;
    let topic = client
        .create_topic("stalled", 1, &[("retention.ms", "3600000"), SEGMENT_BYTES, UNSYNCED])
        .await;
    disk.close();
    client.append(&topic, batch_at(Timestamp(now().0 - 2 * 3_600_000), "expired")).await;
    wait_for_stall(&disk).await;

    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(1));
    for offset in 1..3 {
        assert_eq!(client.append(&topic, batch_of_size(BATCH_BYTES)).await, Offset(offset));
        assert_eq!(first_offset(&mut client, &topic, offset).await, Offset(offset));
    }
    // The roll has requested a sync of this partition, which waits for retention.
    assert_others_are_served(&mut client).await;

    disk.open_again();
    let dir = node.partition_dir("stalled", 0);
    wait_for("the segment is renamed", async || files(&dir, ".log.deleted").pop()).await;
}

#[tokio::test]
async fn stalled_swap_blocks_no_append_roll_or_read() {
    let settings =
        ["log.cleaner.backoff.ms=20", "replica.high.watermark.checkpoint.interval.ms=20"];
    let (node, mut client, disk) = start(".swap", &settings).await;
    let configs = [
        SEGMENT_BYTES,
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        UNSYNCED,
    ];
    let topic = client.create_topic("stalled", 1, &configs).await;
    disk.close();
    // All records have the same key.
    client.append(&topic, batch(&["replaced"])).await;
    for _ in 0..2 {
        client.append(&topic, batch_of_size(BATCH_BYTES)).await;
    }
    wait_for_stall(&disk).await;

    assert_eq!(client.append(&topic, batch_of_size(BATCH_BYTES)).await, Offset(3));
    for offset in 0..4 {
        assert_eq!(first_offset(&mut client, &topic, offset).await, Offset(offset));
    }
    assert_others_are_served(&mut client).await;

    disk.open_again();
    let dir = node.partition_dir("stalled", 0);
    wait_for("the original is renamed", async || files(&dir, ".log.deleted").pop()).await;
    assert_eq!(first_offset(&mut client, &topic, 3).await, Offset(3));
}

#[tokio::test]
async fn offset_commits_wait_for_a_stalled_roll_and_succeed() {
    let (node, mut client, disk) = start("__consumer_offsets-", SINGLE_NODE).await;
    let topic = client.create_topic("t", 2, &[]).await;
    wait_for_coordinator(&mut client, "g").await;
    disk.close();
    let commit = async |index| {
        let partition = OffsetCommitRequestPartition {
            partition_index: PartitionIndex(index),
            committed_offset: Offset(7),
            ..Default::default()
        };
        let mut client = node.connect().await;
        commit_as_non_member(&mut client, "g", &topic, vec![partition]).await.partitions[0]
            .error_code
    };
    let meanwhile = async {
        wait_for_stall(&disk).await;
        client.append(&topic, batch(&["served"])).await;
        wait_for_coordinator(&mut client, "g").await;
        disk.open_again();
    };
    let (first, second, ()) = tokio::join!(commit(0), commit(1), meanwhile);
    assert_eq!((first, second), (ErrorCode::None, ErrorCode::None));
}

#[tokio::test]
async fn stalled_truncation_blocks_no_other_partition_of_its_fetcher() {
    // The follower restarts its log at the leader's log start offset, 3.
    let disk = GatedDisk::for_paths_with("stalled-0/00000000000000000003.log");
    let mut hosts = cluster::formatted_hosts(&[]);
    hosts[2].set_disk(Arc::new(disk.clone()));
    let mut nodes = cluster::start(hosts).await;
    cluster::wait_for_brokers(&nodes[0], &[1, 2, 3]).await;
    let stalled = create_on(&nodes[0], "stalled", &[&[1, 3]], &[]).await;
    let other = create_on(&nodes[0], "other", &[&[1, 3]], &[]).await;
    produce_until_acknowledged(&nodes[0], &stalled, 0, "replicated").await;
    let follower = nodes.remove(2).stop().await;
    let leader = &nodes[0];
    wait_for_isr(leader, &stalled, 0, &[1]).await;
    wait_for_isr(leader, &other, 0, &[1]).await;
    let mut client = leader.connect().await;
    client.append(&stalled, batch(&["a"])).await;
    client.append(&stalled, batch(&["b"])).await;
    let partitions =
        vec![DeleteRecordsPartition { partition_index: PartitionIndex(0), offset: Offset(3) }];
    let topics = vec![DeleteRecordsTopic { name: stalled.name.clone(), partitions }];
    client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 0 }).await;
    assert_eq!(client.list_offset(11, &stalled, EARLIEST).await.offset, Offset(3));

    disk.close();
    let follower = follower.start().await;
    wait_for_stall(&disk).await;
    wait_for_isr(leader, &other, 0, &[1, 3]).await;
    let replicated = cluster::produce(leader, &other, 0, "x", Duration::from_secs(10)).await;
    assert_eq!(replicated.error_code, ErrorCode::None);
    cluster::wait_for_brokers(&follower, &[1, 2, 3]).await;

    disk.open_again();
    wait_for_isr(leader, &stalled, 0, &[1, 3]).await;
}
