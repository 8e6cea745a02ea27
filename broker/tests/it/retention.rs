//! Segment rolling, retention by size and by time, removal of deleted segment files, and the trash that
//! takes them after a change.

use std::{path::PathBuf, time::Duration};

use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp,
    api::{
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        describe_configs::RESOURCE_TOPIC,
        describe_trash::{DescribeTrashRequest, TrashEntryDescription},
        incremental_alter_configs::SET,
        list_offsets::{EARLIEST, LATEST},
    },
};
use tokio::time::{sleep, timeout};

use crate::{
    client::{Client, Topic},
    cluster::{create_on, produce_until_acknowledged, start_three, wait_for, wait_for_isr},
    dynamic_keys::{change, eventually},
    node::{TestNode, files},
    reassignment::reassign,
    records::{batch_at, batch_of_size, now},
};

const SETTINGS: &[&str] = &["log.retention.check.interval.ms=50"];

/// Lets a test expire records by their timestamps.
pub(crate) const BY_TIMESTAMPS: &str = "ottla.retention.from.arrival=false";

/// The smallest `segment.bytes` that Kafka allows.
const SEGMENT_BYTES: &str = "1048576";

/// More than half of a segment.
const BATCH_BYTES: usize = 700_000;

/// Waits until the log start offset is greater than `offset`, and returns it.
async fn wait_for_log_start_above(client: &mut Client, topic: &Topic, offset: i64) -> Offset {
    let moved = async {
        loop {
            let start = client.list_offset(11, topic, EARLIEST).await.offset;
            if start > Offset(offset) {
                return start;
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(10), moved).await.unwrap()
}

#[tokio::test]
async fn log_rolls_by_size_and_is_read_across_segments() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("segment.bytes", SEGMENT_BYTES)]).await;
    for _ in 0..3 {
        client.append(&topic, batch_of_size(BATCH_BYTES)).await;
    }
    let segments = files(&node.partition_dir("t", 0), ".log");
    let names: Vec<_> =
        segments.iter().map(|path| path.file_name().unwrap().to_str().unwrap()).collect();
    let expected =
        ["00000000000000000000.log", "00000000000000000001.log", "00000000000000000002.log"];
    assert_eq!(names, expected, "file names should match Kafka's");
    for offset in 0..3 {
        let data = client.fetch(&topic, offset).await;
        let first = crate::records::headers(data.records.as_ref())[0];
        assert_eq!(first.base_offset, Offset(offset));
    }
}

#[tokio::test]
async fn size_retention_deletes_the_oldest_segments() {
    let node = TestNode::start(SETTINGS).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("segment.bytes", SEGMENT_BYTES)]).await;
    for _ in 0..4 {
        client.append(&topic, batch_of_size(BATCH_BYTES)).await;
    }
    sleep(Duration::from_millis(150)).await;
    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(0));

    let change = ("retention.bytes", SET, Some("1500000"));
    let changed = crate::configs::alter(&mut client, 1, RESOURCE_TOPIC, "t", change).await;
    assert_eq!(changed, ErrorCode::None);
    let start = wait_for_log_start_above(&mut client, &topic, 0).await;
    assert_eq!(start, Offset(1), "deleting another segment would go below retention.bytes");
    let deleted = client.fetch(&topic, 0).await;
    assert_eq!(deleted.error_code, ErrorCode::OffsetOutOfRange);
    let retained = client.fetch(&topic, 1).await;
    assert_eq!((retained.error_code, retained.log_start_offset), (ErrorCode::None, start));
    assert_eq!(client.list_offset(11, &topic, LATEST).await.offset, Offset(4));
    let response = client.produce(&topic, batch_of_size(10)).await;
    assert_eq!(response.log_start_offset, start);

    let node = node.restart().await;
    let mut client = node.connect().await;
    assert!(client.list_offset(11, &topic, EARLIEST).await.offset >= start);
}

#[tokio::test]
async fn time_retention_deletes_the_active_segment_and_offsets_continue() {
    let node = TestNode::start(&[SETTINGS[0], BY_TIMESTAMPS]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("retention.ms", "3600000")]).await;
    let two_hours_ago = Timestamp(now().0 - 2 * 3_600_000);
    client.append(&topic, batch_at(two_hours_ago, "old")).await;
    assert_eq!(wait_for_log_start_above(&mut client, &topic, 0).await, Offset(1));
    assert_eq!(client.append(&topic, batch_at(now(), "new")).await, Offset(1));
    sleep(Duration::from_millis(150)).await;
    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(1));

    let node = node.kill().await.start().await;
    let mut client = node.connect().await;
    assert_eq!(client.append(&topic, batch_at(now(), "newer")).await, Offset(2));
}

#[tokio::test]
async fn deleted_segments_are_removed_from_disk() {
    let node = TestNode::start(SETTINGS).await;
    let mut client = node.connect().await;
    let configs =
        [("segment.bytes", SEGMENT_BYTES), ("retention.bytes", "1"), ("file.delete.delay.ms", "0")];
    let topic = client.create_topic("t", 1, &configs).await;
    for _ in 0..4 {
        client.append(&topic, batch_of_size(BATCH_BYTES)).await;
    }
    wait_for_log_start_above(&mut client, &topic, 2).await;
    let gone = async {
        while files(&node.partition_dir("t", 0), "").iter().any(|path| {
            path.file_name().unwrap().to_str().unwrap().starts_with("00000000000000000000")
        }) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(10), gone).await.unwrap();
}

#[tokio::test]
async fn deleted_segments_stay_renamed_for_the_delay_or_until_a_restart() {
    let node = TestNode::start(&[SETTINGS[0], "log.segment.delete.delay.ms=3600000"]).await;
    let mut client = node.connect().await;
    let expired = Timestamp(now().0 - 2 * 3_600_000);
    let slow = client.create_topic("slow", 1, &[("retention.ms", "1000")]).await;
    let configs = [("retention.ms", "1000"), ("file.delete.delay.ms", "1")];
    let fast = client.create_topic("fast", 1, &configs).await;
    let deleted = |node: &TestNode, topic| files(&node.partition_dir(topic, 0), ".deleted");

    client.append(&slow, batch_at(expired, "old")).await;
    wait_for("the segment is renamed", async || deleted(&node, "slow").pop()).await;
    client.append(&fast, batch_at(expired, "old")).await;
    wait_for("the segment with the short delay is removed", async || {
        let files = files(&node.partition_dir("fast", 0), "");
        let is_first = |path: &PathBuf| path.to_string_lossy().contains("00000000000000000000.");
        (!files.iter().any(is_first)).then_some(())
    })
    .await;
    assert_eq!(deleted(&node, "slow").len(), 3, "the log file and its indexes");

    let node = node.restart().await;
    assert_eq!(node.connect().await.append(&slow, batch_at(now(), "new")).await, Offset(1));
    assert_eq!(deleted(&node, "slow"), Vec::<PathBuf>::new());
}

/// The entries in a node's trash.
pub(crate) async fn trash(node: &TestNode) -> Vec<TrashEntryDescription> {
    let request = DescribeTrashRequest { topic_ids: None, ..Default::default() };
    let response = node.connect().await.call(0, &request).await;
    response.directories.into_iter().flat_map(|directory| directory.entries).collect()
}

/// Waits until a node's trash has one entry of a lowered retention, with the records up to `end`.
pub(crate) async fn wait_for_trashed(node: &TestNode, end: i64) {
    eventually("the records are in the trash", async || {
        matches!(
            &trash(node).await[..],
            [entry] if entry.reason == "retention lowered"
                && (entry.first_offset, entry.log_end_offset) == (Offset(0), Offset(end))
        )
    })
    .await;
}

#[tokio::test]
async fn every_replica_keeps_what_a_wrong_retention_removes_even_one_that_missed_it() {
    let mut nodes = start_three(SETTINGS).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2, 3]], &[]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    wait_for_isr(&nodes[0], &topic, 0, &[1, 2, 3]).await;

    let stopped = nodes.pop().unwrap().stop().await;
    let mut client = nodes[0].connect().await;
    change(&mut client, (RESOURCE_TOPIC, "t"), "retention.ms", Some("30")).await;
    wait_for_trashed(&nodes[0], 1).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "b").await;
    for node in &nodes {
        wait_for_trashed(node, 2).await;
    }

    change(&mut client, (RESOURCE_TOPIC, "t"), "retention.ms", None).await;
    wait_for_trashed(&stopped.start().await, 1).await;
}

#[tokio::test]
async fn default_that_an_edited_file_lowers_fills_the_trash_until_its_time_is_over() {
    let node = TestNode::start(SETTINGS).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch_at(now(), "a")).await;

    let mut host = node.stop().await;
    host.set("log.retention.ms=30");
    let node = host.start().await;
    wait_for_trashed(&node, 1).await;

    let mut host = node.stop().await;
    host.set("ottla.retention.trash.ms=1");
    let node = host.start().await;
    eventually("the entry expires", async || trash(&node).await.is_empty()).await;
}

#[tokio::test]
async fn unchanged_retention_erases() {
    let node = TestNode::start(SETTINGS).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("retention.ms", "30")]).await;
    client.append(&topic, batch_at(now(), "a")).await;

    eventually("the log is empty", async || node.log_size("t", 0) == 0).await;
    assert_eq!(trash(&node).await, []);
}

#[tokio::test]
async fn backfill_stays_for_its_retention_also_on_a_new_replica() {
    let nodes = start_three(SETTINGS).await;
    let topic = create_on(&nodes[0], "t", &[&[1]], &[]).await;
    let last_month = Timestamp(now().0 - 30 * 86_400_000);
    let mut client = nodes[0].connect().await;
    client.append(&topic, batch_at(last_month, "old")).await;

    reassign(&nodes[0], "t", Some(&[2])).await.unwrap();
    wait_for_isr(&nodes[1], &topic, 0, &[2]).await;
    let mut client = nodes[1].connect().await;
    sleep(Duration::from_millis(300)).await;
    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(0));

    change(&mut client, (RESOURCE_TOPIC, "t"), "retention.ms", Some("200")).await;
    assert_eq!(wait_for_log_start_above(&mut client, &topic, 0).await, Offset(1));
}

#[tokio::test]
async fn replica_that_is_younger_than_the_change_keeps_what_it_removes() {
    let nodes = start_three(SETTINGS).await;
    let topic = create_on(&nodes[0], "t", &[&[1]], &[]).await;
    let mut client = nodes[0].connect().await;
    change(&mut client, (RESOURCE_TOPIC, "t"), "retention.ms", Some("30")).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    wait_for_trashed(&nodes[0], 1).await;

    reassign(&nodes[0], "t", Some(&[2])).await.unwrap();
    wait_for_isr(&nodes[1], &topic, 0, &[2]).await;
    produce_until_acknowledged(&nodes[1], &topic, 0, "b").await;
    eventually("the new replica has an entry", async || {
        trash(&nodes[1]).await.iter().any(|entry| entry.log_end_offset == Offset(2))
    })
    .await;
}

#[tokio::test]
async fn follower_that_has_missed_a_deletion_erases_its_entry() {
    let mut nodes = start_three(SETTINGS).await;
    let topic = create_on(&nodes[0], "t", &[&[1, 2, 3]], &[]).await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "a").await;
    let mut client = nodes[0].connect().await;
    change(&mut client, (RESOURCE_TOPIC, "t"), "retention.ms", Some("30")).await;
    wait_for_trashed(&nodes[2], 1).await;
    change(&mut client, (RESOURCE_TOPIC, "t"), "retention.ms", None).await;

    let stopped = nodes.pop().unwrap().stop().await;
    produce_until_acknowledged(&nodes[0], &topic, 0, "b").await;
    let partition =
        DeleteRecordsPartition { partition_index: PartitionIndex(0), offset: Offset(2) };
    let topics = vec![DeleteRecordsTopic { name: topic.name.clone(), partitions: vec![partition] }];
    let response = client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 30_000 }).await;
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::None);

    let node = stopped.start().await;
    wait_for("the entry is erased", async || trash(&node).await.is_empty().then_some(())).await;
}
