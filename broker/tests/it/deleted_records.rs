//! DeleteRecords, and its effect on Fetch and ListOffsets.

use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp,
    api::{
        delete_records::{
            DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic, HIGH_WATERMARK,
        },
        list_offsets::{EARLIEST, LATEST, MAX_TIMESTAMP},
    },
    records::{BatchBuilder, BatchOptions},
};

use crate::{
    client::Client,
    node::TestNode,
    records::{batch, batch_at},
};

pub(crate) async fn delete(
    client: &mut Client,
    version: i16,
    name: &str,
    before: i64,
) -> (ErrorCode, Offset) {
    let partition =
        DeleteRecordsPartition { partition_index: PartitionIndex(0), offset: Offset(before) };
    let topic = DeleteRecordsTopic { name: name.into(), partitions: vec![partition] };
    let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000 };
    let response = client.call(version, &request).await.topics.remove(0).partitions.remove(0);
    (response.error_code, response.low_watermark)
}

#[tokio::test]
async fn deleted_records_stay_deleted_after_a_restart() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for _ in 0..3 {
        client.append(&topic, batch(&["a", "b"])).await;
    }
    // An offset inside a batch, an offset below the log start, then the first offset again.
    for (version, before, log_start) in [(0, 3, 3), (1, 1, 3), (2, 3, 3)] {
        let deleted = delete(&mut client, version, "t", before).await;
        assert_eq!(deleted, (ErrorCode::None, Offset(log_start)));
    }
    assert_eq!(client.fetch(&topic, 2).await.error_code, ErrorCode::OffsetOutOfRange);
    assert_eq!(client.fetch(&topic, 3).await.error_code, ErrorCode::None);

    let node = node.restart().await;
    let mut client = node.connect().await;
    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(3));
    let all = delete(&mut client, 2, "t", HIGH_WATERMARK.0).await;
    assert_eq!(all, (ErrorCode::None, Offset(6)));
    assert_eq!(client.list_offset(11, &topic, EARLIEST).await.offset, Offset(6));
    assert_eq!(client.list_offset(11, &topic, LATEST).await.offset, Offset(6));
    assert_eq!(client.produce(&topic, batch(&["c"])).await.base_offset, Offset(6));
}

#[tokio::test]
async fn invalid_delete_records_gets_kafkas_errors() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    client.create_topic("t", 1, &[]).await;
    client.create_topic("compacted", 1, &[("cleanup.policy", "compact")]).await;
    let cases = [
        ("t", 1, ErrorCode::OffsetOutOfRange),
        ("t", -2, ErrorCode::OffsetOutOfRange),
        ("compacted", 0, ErrorCode::PolicyViolation),
        ("unknown", 0, ErrorCode::UnknownTopicOrPartition),
        ("__consumer_offsets", 0, ErrorCode::InvalidTopicException),
    ];
    for (name, before, expected) in cases {
        let refused = delete(&mut client, 2, name, before).await;
        assert_eq!(refused, (expected, Offset(-1)), "{name} before {before}");
    }
}

/// Deleted records stay on disk until their segment is removed.
#[tokio::test]
async fn timestamp_lookup_skips_deleted_records() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let base = 1_700_000_000_000;
    for (delta, value) in [(300, "a"), (0, "b"), (200, "c"), (100, "d")] {
        client.append(&topic, batch_at(Timestamp(base + delta), value)).await;
    }
    assert_eq!(client.list_offset(11, &topic, MAX_TIMESTAMP).await.offset, Offset(0));
    assert_eq!(delete(&mut client, 2, "t", 1).await, (ErrorCode::None, Offset(1)));
    for (timestamp, expected) in [(Timestamp(0), 1), (Timestamp(base + 1), 2), (MAX_TIMESTAMP, 2)] {
        let found = client.list_offset(11, &topic, timestamp).await;
        assert_eq!((found.error_code, found.offset), (ErrorCode::None, Offset(expected)));
    }
    let none = client.list_offset(11, &topic, Timestamp(base + 201)).await;
    assert_eq!((none.error_code, none.offset), (ErrorCode::None, Offset(-1)));
}

/// The log start offset falls inside a batch, after the record with the largest timestamp.
#[tokio::test]
async fn max_timestamp_skips_deleted_records_within_a_batch() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let mut builder = BatchBuilder::new();
    for timestamp in [9, 5, 7] {
        builder.append(Timestamp(timestamp), None, Some(b"value"), &[]);
    }
    client.append(&topic, builder.finish(&BatchOptions::default())).await;
    assert_eq!(client.list_offset(11, &topic, MAX_TIMESTAMP).await.offset, Offset(0));
    assert_eq!(delete(&mut client, 2, "t", 1).await, (ErrorCode::None, Offset(1)));
    let found = client.list_offset(11, &topic, MAX_TIMESTAMP).await;
    assert_eq!((found.offset, found.timestamp), (Offset(2), Timestamp(7)));
}

#[tokio::test]
async fn checkpoint_of_a_former_topic_deletes_no_records() {
    let mut hosts = Vec::new();
    for start in [1, 0] {
        let node = TestNode::start(&[]).await;
        let mut client = node.connect().await;
        let topic = client.create_topic("t", 1, &[]).await;
        client.append(&topic, batch(&["a", "b"])).await;
        delete(&mut client, 2, "t", start).await;
        hosts.push((node.stop().await, topic));
    }
    let (host, topic) = hosts.pop().unwrap();
    for name in ["log-start-offset-checkpoint", "log-start-offset-checkpoint.checksum"] {
        std::fs::copy(hosts[0].0.log_dir().join(name), host.log_dir().join(name)).unwrap();
    }
    let node = host.start().await;
    assert_eq!(node.connect().await.list_offset(11, &topic, EARLIEST).await.offset, Offset(0));
}
