//! Full disks, I/O errors and power loss: acknowledged records survive, failed writes are not
//! acknowledged, and unaffected partitions stay available.

use std::{sync::Arc, time::Duration};

use protocol::{ErrorCode, Offset, api::list_offsets::EARLIEST};
use simdisk::{Call, Crash, SimDisk};
use tokio::time::{sleep, timeout};

use crate::{
    client::{Client, Topic, fetch_request, only_partition, produce_request},
    node::{Host, TestNode, files},
    records::{batch, values},
};

async fn produce_to(client: &mut Client, topic: &Topic, partition: i32) -> ErrorCode {
    let request = produce_request(-1, topic, &[(partition, batch(&["value"]))]);
    client.call(13, &request).await.responses[0].partition_responses[0].error_code
}

async fn fetch_from(client: &mut Client, topic: &Topic, partition: i32) -> ErrorCode {
    let data = only_partition(client.call(18, &fetch_request(topic, &[(partition, 0)])).await);
    let is_empty = data.records.is_none_or(|records| records.is_empty());
    assert_eq!(is_empty, !data.error_code.is_none(), "expected either records or an error");
    data.error_code
}

/// Produces until the response has the expected error code.
async fn produce_until(client: &mut Client, topic: &Topic, expected: ErrorCode) {
    let retries = async {
        while client.produce(topic, batch(&["again"])).await.error_code != expected {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(10), retries).await.unwrap();
}

#[tokio::test]
async fn full_disk_rejects_produce_but_serves_fetch() {
    let disk = SimDisk::new(1);
    let node = Host::with_disk(Arc::new(disk.clone()), &[]).start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["before"])).await;

    disk.limit_free_space(0);
    for _ in 0..3 {
        let response = client.produce(&topic, batch(&["refused"])).await;
        assert_eq!(response.error_code, ErrorCode::KafkaStorageError);
    }
    let read = client.fetch(&topic, 0).await;
    assert_eq!(values(read.records.as_ref()), [(Offset(0), "before".to_owned())]);

    disk.restore_capacity();
    assert_eq!(client.append(&topic, batch(&["after"])).await, Offset(1));
    let node = node.stop().await.start().await;
    let read = node.connect().await.fetch(&topic, 0).await;
    let expected = [(Offset(0), "before".to_owned()), (Offset(1), "after".to_owned())];
    assert_eq!(values(read.records.as_ref()), expected);
}

#[tokio::test]
async fn produce_is_rejected_below_the_free_space_threshold() {
    let disk = SimDisk::new(2);
    let settings = ["ottla.log.dir.free.bytes.min=1000000"];
    let node = Host::with_disk(Arc::new(disk.clone()), &settings).start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["before"])).await;
    disk.limit_free_space(999_999);
    produce_until(&mut client, &topic, ErrorCode::KafkaStorageError).await;
    assert_eq!(fetch_from(&mut client, &topic, 0).await, ErrorCode::None);
    disk.restore_capacity();
    produce_until(&mut client, &topic, ErrorCode::None).await;
}

#[tokio::test]
async fn failed_sync_is_not_acknowledged_and_fails_the_log_directory() {
    let disk = SimDisk::new(3);
    let node = Host::with_disk(Arc::new(disk.clone()), &[]).start().await;
    let (mut client, mut other) = (node.connect().await, node.connect().await);
    let topic = client.create_topic("t", 1, &[("flush.messages", "1")]).await;
    client.append(&topic, batch(&["durable"])).await;

    disk.fail_after(Call::Sync, 0);
    assert_eq!(produce_to(&mut client, &topic, 0).await, ErrorCode::KafkaStorageError);
    assert_eq!(produce_to(&mut client, &topic, 0).await, ErrorCode::KafkaStorageError);
    assert_eq!(fetch_from(&mut client, &topic, 0).await, ErrorCode::KafkaStorageError);
    other.assert_served().await;
    let fatal_error = node.node().failed().await.to_string();
    assert!(fatal_error.starts_with("all log directories have failed"), "{fatal_error}");
}

#[tokio::test]
async fn failed_log_directory_takes_only_its_partitions_offline() {
    let disk = SimDisk::new(4);
    let mut host = Host::with_disk(Arc::new(disk.clone()), &[]);
    let dirs = ["a", "b"].map(|name| host.log_dir().join(name).display().to_string());
    host.set(&format!("log.dirs={}", dirs.join(",")));
    let node = host.start().await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 4, &[("flush.messages", "1")]).await;
    for partition in 0..4 {
        assert_eq!(produce_to(&mut client, &topic, partition).await, ErrorCode::None);
    }
    disk.fail_after(Call::Sync, 0);
    assert_eq!(produce_to(&mut client, &topic, 0).await, ErrorCode::KafkaStorageError);
    let mut offline = 0;
    for partition in 0..4 {
        let fetched = fetch_from(&mut client, &topic, partition).await;
        assert_eq!(produce_to(&mut client, &topic, partition).await, fetched);
        offline += i32::from(!fetched.is_none());
    }
    assert_eq!(offline, 2, "the failed directory held two of the four partitions");
}

#[tokio::test]
async fn acknowledged_records_survive_power_loss_with_flush_messages_1() {
    for acks in [1, -1] {
        let disk = SimDisk::new(5);
        let node = Host::with_disk(Arc::new(disk.clone()), &[]).start().await;
        let mut client = node.connect().await;
        let topic = client.create_topic("t", 1, &[("flush.messages", "1")]).await;
        for value in ["a", "b", "c"] {
            let response = client.produce_at(13, acks, &topic, batch(&[value])).await;
            assert_eq!(response.error_code, ErrorCode::None);
        }
        disk.crash(Crash::Power);
        let mut host = node.kill().await;
        host.set_disk(Arc::new(disk.reopen()));
        let node = host.start().await;
        let read = node.connect().await.fetch(&topic, 0).await;
        let read: Vec<_> = values(read.records.as_ref()).into_iter().map(|(_, v)| v).collect();
        assert_eq!(read, ["a", "b", "c"], "acks={acks}");
    }
}

#[tokio::test]
async fn acknowledged_records_survive_a_process_crash() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for value in ["a", "b", "c"] {
        client.append(&topic, batch(&[value])).await;
    }
    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    let read = client.fetch(&topic, 0).await;
    let read: Vec<_> = values(read.records.as_ref()).into_iter().map(|(_, v)| v).collect();
    assert_eq!(read, ["a", "b", "c"]);
    assert_eq!(client.append(&topic, batch(&["d"])).await, Offset(3));
}

#[tokio::test]
async fn corrupt_segment_is_not_served_but_other_partitions_are() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 2, &[]).await;
    for partition in 0..2 {
        assert_eq!(produce_to(&mut client, &topic, partition).await, ErrorCode::None);
    }
    let segment = files(&node.partition_dir("t", 0), ".log").remove(0);
    let host = node.stop().await;
    let mut bytes = std::fs::read(&segment).unwrap();
    *bytes.last_mut().unwrap() ^= 0x40;
    std::fs::write(&segment, bytes).unwrap();

    let node = host.start().await;
    let mut client = node.connect().await;
    let damaged = fetch_from(&mut client, &topic, 0).await;
    assert!(
        matches!(damaged, ErrorCode::CorruptMessage | ErrorCode::KafkaStorageError),
        "{damaged:?}"
    );
    assert_eq!(fetch_from(&mut client, &topic, 1).await, ErrorCode::None);
    assert_eq!(produce_to(&mut client, &topic, 1).await, ErrorCode::None);
    let start = client.list_offset(11, &topic, EARLIEST).await;
    assert_eq!(start.offset, Offset(0));
}
