//! Pipelined requests: several in flight on one connection.

use std::time::Duration;

use protocol::{
    CorrelationId, ErrorCode, Offset,
    api::{
        api_versions::ApiVersionsRequest, fetch::FetchRequest, metadata::MetadataRequest,
        produce::ProduceRequest,
    },
};

use crate::{
    client::{UNSYNCED, encode, fetch_request, frame, only_partition, produce_request},
    node::TestNode,
    records::{batch, sequenced, values},
};

/// Such a request is decoded twice: a worker gives up on it, and the blocking pool starts again.
#[tokio::test]
async fn produce_with_very_many_partitions_keeps_its_place() {
    const PARTITIONS: usize = 30_001;

    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;

    // Only partition 0 exists. Its batch is the last, so its position in the frame must be right.
    let mut batches = vec![(1, bytes::Bytes::new()); PARTITIONS - 1];
    batches.push((0, batch(&["first"])));
    let large = client.send(13, &produce_request(-1, &topic, &batches)).await;
    let small = client.send(13, &produce_request(-1, &topic, &[(0, batch(&["second"]))])).await;

    for (id, partitions, offset) in [(large, PARTITIONS, 0), (small, 1, 1)] {
        let response = client.receive::<ProduceRequest>(13, id).await;
        let results = &response.responses[0].partition_responses;
        assert_eq!(results.len(), partitions);

        let last = &results[partitions - 1];
        assert_eq!((last.error_code, last.base_offset), (ErrorCode::None, Offset(offset)));
    }
}

#[tokio::test]
async fn pipelined_responses_are_in_request_order() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[UNSYNCED]).await;
    let mut bytes = Vec::new();
    for index in 0..20 {
        let id = CorrelationId(index);
        let content = match index % 4 {
            0 | 1 => {
                let acks = if index % 4 == 0 { -1 } else { 1 };
                encode(13, id, &produce_request(acks, &topic, &[(0, batch(&["value"]))]))
            }
            2 => encode(18, id, &fetch_request(&topic, &[(0, 0)])),
            _ => encode(0, id, &ApiVersionsRequest::default()),
        };
        bytes.extend(frame(&content));
    }
    client.send_bytes(&bytes).await;
    let mut appended = 0;
    for index in 0..20 {
        let id = CorrelationId(index);
        match index % 4 {
            0 | 1 => {
                let response = client.receive::<ProduceRequest>(13, id).await;
                let offset = response.responses[0].partition_responses[0].base_offset;
                assert_eq!(offset, Offset(appended));
                appended += 1;
            }
            2 => {
                let data = only_partition(client.receive::<FetchRequest>(18, id).await);
                let seen = i64::try_from(values(data.records.as_ref()).len()).unwrap();
                assert_eq!(seen, appended, "a fetch should see earlier produces on its connection");
            }
            _ => {
                client.receive::<ApiVersionsRequest>(0, id).await;
            }
        }
    }
}

#[tokio::test]
async fn responses_queue_behind_a_waiting_fetch() {
    const BEHIND: i32 = 20;
    let node = TestNode::start(&[]).await;
    let (mut client, mut writer) = (node.connect().await, node.connect().await);
    let topic = writer.create_topic("t", 1, &[]).await;
    let fetch =
        FetchRequest { max_wait_ms: 15_000, min_bytes: 1, ..fetch_request(&topic, &[(0, 0)]) };
    let fetch_id = client.send(18, &fetch).await;
    let mut ids = Vec::new();
    for _ in 0..BEHIND {
        ids.push(client.send(13, &MetadataRequest::default()).await);
    }
    assert!(client.is_silent_for(Duration::from_millis(60)).await);
    writer.append(&topic, batch(&["news"])).await;
    let data = only_partition(client.receive::<FetchRequest>(18, fetch_id).await);
    assert_eq!(values(data.records.as_ref()).len(), 1);
    for id in ids {
        client.receive::<MetadataRequest>(13, id).await;
    }
}

#[tokio::test]
async fn five_idempotent_batches_in_flight_are_appended_in_order() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("flush.messages", "1")]).await;
    let id = client.producer_id().await;
    let mut ids = Vec::new();
    for sequence in 0..5 {
        let batch = sequenced(id, 0, sequence);
        ids.push(client.send(13, &produce_request(-1, &topic, &[(0, batch)])).await);
    }
    for (sequence, id) in (0..).zip(ids) {
        let response = client.receive::<ProduceRequest>(13, id).await;
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!(
            (partition.error_code, partition.base_offset),
            (ErrorCode::None, Offset(sequence))
        );
    }
}

#[tokio::test]
async fn client_that_never_reads_blocks_no_other_client() {
    let node = TestNode::start(&[]).await;
    let (mut never_reads, mut good) = (node.connect().await, node.connect().await);
    let topic = good.create_topic("t", 1, &[]).await;
    good.append(&topic, crate::records::batch_of_size(1_000_000)).await;
    for _ in 0..40 {
        never_reads.send(18, &fetch_request(&topic, &[(0, 0)])).await;
    }
    for _ in 0..5 {
        good.assert_served().await;
        good.append(&topic, batch(&["value"])).await;
    }
}
