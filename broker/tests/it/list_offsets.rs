//! ListOffsets: the earliest and latest offsets, and lookup by timestamp.

use bytes::Bytes;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp,
    api::list_offsets::{
        EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST, LATEST_TIERED,
        ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic, MAX_TIMESTAMP,
    },
    records::{Compression, HEADER_SIZE},
};

use crate::{
    client::FIRST_EPOCH,
    node::{TestNode, files},
    records::{batch, batch_at, compressed, forge, now},
};

#[tokio::test]
async fn earliest_and_latest_offsets_at_every_version() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["a", "b", "c"])).await;
    for version in 1..=11 {
        for (sentinel, expected) in [(LATEST, 3), (EARLIEST, 0)] {
            let found = client.list_offset(version, &topic, sentinel).await;
            assert_eq!(found.error_code, ErrorCode::None);
            assert_eq!((found.offset, found.timestamp), (Offset(expected), Timestamp(-1)));
            let epoch = if version >= 4 { FIRST_EPOCH } else { LeaderEpoch(-1) };
            assert_eq!(found.leader_epoch, epoch, "{sentinel} at {version}");
        }
    }
    assert_eq!(client.list_offset(8, &topic, EARLIEST_LOCAL).await.offset, Offset(0));
    assert_eq!(client.list_offset(9, &topic, LATEST_TIERED).await.offset, Offset(-1));
    assert_eq!(client.list_offset(11, &topic, EARLIEST_PENDING_UPLOAD).await.offset, Offset(-1));
}

#[tokio::test]
async fn timestamp_lookup_returns_the_first_record_at_or_after_it() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let base = 1_700_000_000_000;
    // Offset 2 is older than offset 1. The lookup returns the first match, not the closest.
    for (delta, value) in [(0, "a"), (200, "b"), (100, "c"), (300, "d")] {
        client.append(&topic, batch_at(Timestamp(base + delta), value)).await;
    }
    let cases = [(-5000, 0), (0, 0), (1, 1), (100, 1), (200, 1), (201, 3), (300, 3)];
    for version in 1..=11 {
        for (delta, expected) in cases {
            let found = client.list_offset(version, &topic, Timestamp(base + delta)).await;
            assert_eq!(found.offset, Offset(expected), "{delta} at {version}");
        }
        let none = client.list_offset(version, &topic, Timestamp(base + 301)).await;
        assert_eq!((none.error_code, none.offset), (ErrorCode::None, Offset(-1)));
        assert_eq!(none.timestamp, Timestamp(-1));
    }
    let found = client.list_offset(11, &topic, MAX_TIMESTAMP).await;
    assert_eq!((found.offset, found.timestamp), (Offset(3), Timestamp(base + 300)));
}

#[tokio::test]
async fn timestamp_lookup_reads_compressed_batches() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for codec in Compression::ALL {
        client.append(&topic, compressed(&["a", "b"], codec)).await;
    }
    let found = client.list_offset(11, &topic, Timestamp(0)).await;
    assert_eq!(found.offset, Offset(0));
    assert_eq!(client.list_offset(11, &topic, MAX_TIMESTAMP).await.error_code, ErrorCode::None);
}

/// A malformed batch that was stored without validation does not break the search.
#[tokio::test]
async fn timestamp_lookup_tolerates_a_batch_that_cannot_be_decompressed() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let valid = batch_at(Timestamp(now().0 - 1000), "a");
    client.append(&topic, valid.clone()).await;
    client.append(&topic, compressed(&["b"], Compression::Gzip)).await;
    let log = files(&node.partition_dir("t", 0), ".log").remove(0);
    let host = node.stop().await;
    let stored = Bytes::from(std::fs::read(&log).unwrap());
    let malformed = forge(&stored.slice(valid.len()..), HEADER_SIZE, &[0; 8]);
    std::fs::write(&log, [&stored[..valid.len()], &malformed].concat()).unwrap();
    let node = host.start().await;
    let mut client = node.connect().await;
    let first = client.list_offset(11, &topic, Timestamp(0)).await;
    assert_eq!((first.error_code, first.offset), (ErrorCode::None, Offset(0)));
    let after = client.list_offset(11, &topic, Timestamp(first.timestamp.0 + 1)).await;
    assert_eq!((after.error_code, after.offset), (ErrorCode::None, Offset(1)));
}

#[tokio::test]
async fn empty_log_has_start_and_end_offsets_but_no_timestamp_match() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for (sentinel, expected) in [(LATEST, 0), (EARLIEST, 0), (MAX_TIMESTAMP, -1)] {
        let found = client.list_offset(11, &topic, sentinel).await;
        assert_eq!((found.error_code, found.offset), (ErrorCode::None, Offset(expected)));
    }
    let found = client.list_offset(11, &topic, Timestamp(0)).await;
    assert_eq!((found.offset, found.timestamp), (Offset(-1), Timestamp(-1)));
}

#[tokio::test]
async fn only_a_duplicated_partition_is_rejected() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 2, &[]).await;
    let partitions = [0, 1, 0].map(|index| ListOffsetsPartition {
        partition_index: PartitionIndex(index),
        timestamp: LATEST,
        ..Default::default()
    });
    let topics = vec![ListOffsetsTopic { name: topic.name, partitions: partitions.into() }];
    let response = client.call(11, &ListOffsetsRequest { topics, ..Default::default() }).await;
    let codes: Vec<_> = response.topics[0].partitions.iter().map(|it| it.error_code).collect();
    assert_eq!(codes, [ErrorCode::InvalidRequest, ErrorCode::None, ErrorCode::InvalidRequest]);
}
