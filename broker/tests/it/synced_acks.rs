//! An acknowledgement waits for the sync, and unrelated requests do not.

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode, Offset,
    api::{fetch::FetchRequest, metadata::MetadataRequest, produce::ProduceRequest},
};

use crate::{
    client::{Client, Topic, UNSYNCED, fetch_request, only_partition, produce_request},
    cluster::{self, create_on, formatted_hosts, wait_for, wait_for_isr},
    gated_disk::GatedDisk,
    node::{Host, TestNode},
    records::{batch, batch_of_size, values},
};

const SHORT_WAIT: Duration = Duration::from_millis(80);

/// Too large for the journal, so that the batch waits for a sync of its own log.
const LARGE_BATCH_BYTES: usize = 300_000;

async fn setup(configs: &[(&str, &str)]) -> (GatedDisk, TestNode, Client, Topic) {
    let disk = GatedDisk::default();
    let node = Host::with_disk(Arc::new(disk.clone()), &[]).start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("synced", 1, configs).await;
    client.append(&topic, batch(&["before"])).await;
    (disk, node, client, topic)
}

#[tokio::test]
async fn every_acknowledgement_waits_for_the_sync_with_flush_messages_1() {
    let (disk, _node, mut client, topic) = setup(&[("flush.messages", "1")]).await;
    for (acks, expected) in [(1, 1), (-1, 2)] {
        disk.close();
        let id = client.send(13, &produce_request(acks, &topic, &[(0, batch(&["v"]))])).await;
        let metadata_id = client.send(13, &MetadataRequest::default()).await;
        assert!(client.is_silent_for(SHORT_WAIT).await, "acks={acks}");
        disk.open_again();
        let response = client.receive::<ProduceRequest>(13, id).await;
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!(
            (partition.error_code, partition.base_offset),
            (ErrorCode::None, Offset(expected))
        );
        client.receive::<MetadataRequest>(13, metadata_id).await;
    }
}

#[tokio::test]
async fn acks_1_is_acknowledged_before_the_sync_and_consumed_after_it() {
    let (disk, node, mut client, topic) = setup(&[]).await;
    let mut reader = node.connect().await;
    disk.close();
    client.call(13, &produce_request(1, &topic, &[(0, batch(&["after"]))])).await;
    let request =
        FetchRequest { max_wait_ms: 15_000, min_bytes: 1, ..fetch_request(&topic, &[(0, 1)]) };
    let id = reader.send(18, &request).await;
    assert!(reader.is_silent_for(SHORT_WAIT).await);
    disk.open_again();
    let data = only_partition(reader.receive::<FetchRequest>(18, id).await);
    assert_eq!(values(data.records.as_ref()), [(Offset(1), "after".to_owned())]);
}

#[tokio::test]
async fn produce_times_out_during_a_stalled_sync() {
    let (disk, _node, mut client, topic) = setup(&[]).await;
    disk.close();
    let request =
        ProduceRequest { timeout_ms: 50, ..produce_request(-1, &topic, &[(0, batch(&["v"]))]) };
    let response = client.call(13, &request).await;
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, ErrorCode::RequestTimedOut);
    disk.open_again();
    // The batch was still appended: a timeout leaves the outcome unknown.
    assert_eq!(client.append(&topic, batch(&["w"])).await, Offset(2));
}

#[tokio::test]
async fn stalled_sync_blocks_no_unrelated_request() {
    let (disk, node, mut client, topic) = setup(&[]).await;
    let mut other = node.connect().await;
    let plain = other.create_topic("plain", 1, &[UNSYNCED]).await;
    disk.close();
    let id = client.send(13, &produce_request(-1, &topic, &[(0, batch(&["v"]))])).await;
    assert!(client.is_silent_for(SHORT_WAIT).await);
    for offset in 0..5 {
        assert_eq!(other.append(&plain, batch(&["v"])).await, Offset(offset));
        assert_eq!(other.fetch(&topic, 0).await.high_watermark, Offset(1));
        other.assert_served().await;
    }
    disk.open_again();
    client.receive::<ProduceRequest>(13, id).await;
}

#[tokio::test]
async fn stalled_sync_of_one_log_delays_no_other_on_a_leader_or_a_follower() {
    for stalling in [0, 1] {
        let disk = GatedDisk::for_paths_with("stalled-0");
        let mut hosts = formatted_hosts(&[]);
        hosts[stalling].set_disk(Arc::new(disk.clone()));
        let nodes = cluster::start(hosts).await;

        let (mut waiting, mut served) = (nodes[0].connect().await, nodes[0].connect().await);
        let stalled = create_on(&nodes[0], "stalled", &[&[1, 2, 3]], &[]).await;
        let other = create_on(&nodes[0], "other", &[&[1, 2, 3]], &[]).await;
        for topic in [&stalled, &other] {
            wait_for_isr(&nodes[0], topic, 0, &[1, 2, 3]).await;
            served.append(topic, batch(&["before"])).await;
        }

        disk.close();
        let request = produce_request(-1, &stalled, &[(0, batch_of_size(LARGE_BATCH_BYTES))]);
        let id = waiting.send(13, &request).await;
        wait_for("the sync stalls", async || disk.has_waiter().then_some(())).await;
        for offset in 1..4 {
            let appended = served.append(&other, batch_of_size(LARGE_BATCH_BYTES)).await;
            assert_eq!(appended, Offset(offset));
        }

        assert!(waiting.is_silent_for(SHORT_WAIT).await);
        disk.open_again();
        let response = waiting.receive::<ProduceRequest>(13, id).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
    }
}
