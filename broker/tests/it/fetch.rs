//! Fetch: size limits, long polling and response contents.

use std::time::Duration;

use protocol::{
    CorrelationId, ErrorCode, Offset, PartitionIndex,
    api::fetch::{FetchRequest, FetchResponse, PartitionData},
};
use tokio::time::Instant;

use crate::{
    client::{Client, Topic, fetch_request, only_partition, produce_request},
    node::TestNode,
    records::{batch, batch_of_size, headers, values},
};

/// Long enough to show that a request is waiting.
const SHORT_WAIT: Duration = Duration::from_millis(60);

async fn append_to(client: &mut Client, topic: &Topic, partition: i32, bytes: usize) {
    let request = produce_request(-1, topic, &[(partition, batch_of_size(bytes))]);
    let response = client.call(13, &request).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
}

/// Builds a fetch of partition 0 that waits up to 15 seconds for data.
/// Waits far longer than the client does, so any response proves that the broker ended the wait.
fn long_poll(topic: &Topic, offset: i64) -> FetchRequest {
    FetchRequest { max_wait_ms: 600_000, min_bytes: 1, ..fetch_request(topic, &[(0, offset)]) }
}

async fn receive(client: &mut Client, version: i16, id: CorrelationId) -> FetchResponse {
    client.receive::<FetchRequest>(version, id).await
}

fn batch_counts(response: &FetchResponse) -> Vec<(i32, usize)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let size = |data: &PartitionData| headers(data.records.as_ref()).len();
    partitions.map(|data| (data.partition_index.0, size(data))).collect()
}

#[tokio::test]
async fn append_wakes_a_waiting_fetch() {
    let node = TestNode::start(&[]).await;
    let (mut reader, mut writer) = (node.connect().await, node.connect().await);
    let topic = writer.create_topic("t", 1, &[]).await;
    for (offset, version) in [(0, 4), (1, 11), (2, 12), (3, 18)] {
        let id = reader.send(version, &long_poll(&topic, offset)).await;
        assert!(reader.is_silent_for(SHORT_WAIT).await);
        writer.append(&topic, batch(&["news"])).await;
        let data = only_partition(receive(&mut reader, version, id).await);
        assert_eq!(values(data.records.as_ref()), [(Offset(offset), "news".to_owned())]);
    }
}

#[tokio::test]
async fn empty_fetch_returns_after_max_wait() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let started_at = Instant::now();
    let request = FetchRequest { max_wait_ms: 150, ..long_poll(&topic, 0) };
    let data = only_partition(client.call(18, &request).await);
    assert!(started_at.elapsed() >= Duration::from_millis(150));
    assert_eq!(data.error_code, ErrorCode::None);
    assert!(data.records.unwrap().is_empty(), "records should be empty, not null");
}

#[tokio::test]
async fn min_bytes_counts_across_partitions() {
    let node = TestNode::start(&[]).await;
    let (mut reader, mut writer) = (node.connect().await, node.connect().await);
    let topic = writer.create_topic("t", 2, &[]).await;
    let request = FetchRequest {
        max_wait_ms: 15_000,
        min_bytes: 3000,
        ..fetch_request(&topic, &[(0, 0), (1, 0)])
    };
    let id = reader.send(18, &request).await;
    append_to(&mut writer, &topic, 0, 1000).await;
    append_to(&mut writer, &topic, 1, 1000).await;
    assert!(reader.is_silent_for(SHORT_WAIT).await, "2000 bytes are below min_bytes");
    append_to(&mut writer, &topic, 0, 1000).await;
    assert_eq!(batch_counts(&receive(&mut reader, 18, id).await), [(0, 2), (1, 1)]);
}

#[tokio::test]
async fn fetch_error_is_returned_without_waiting() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for request in [long_poll(&topic, 7), long_poll(&Topic::unknown(), 0)] {
        assert_ne!(only_partition(client.call(18, &request).await).error_code, ErrorCode::None);
    }
}

#[tokio::test]
async fn topic_deletion_wakes_a_waiting_fetch() {
    let node = TestNode::start(&[]).await;
    let (mut reader, mut admin) = (node.connect().await, node.connect().await);
    let topic = admin.create_topic("t", 1, &[]).await;
    let id = reader.send(18, &long_poll(&topic, 0)).await;
    assert!(reader.is_silent_for(SHORT_WAIT).await);
    crate::topics::delete(&mut admin, &topic).await;
    let error = only_partition(receive(&mut reader, 18, id).await).error_code;
    // The broker may remove the partition before it publishes the image without the topic. Clients
    // refresh their metadata after either error.
    let expected = [ErrorCode::UnknownTopicId, ErrorCode::NotLeaderOrFollower];
    assert!(expected.contains(&error), "{error:?}");
}

#[tokio::test]
async fn only_the_first_batch_may_exceed_the_size_limits() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 3, &[]).await;
    for partition in [1, 2] {
        append_to(&mut client, &topic, partition, 5000).await;
        append_to(&mut client, &topic, partition, 5000).await;
    }
    // Partition 0 is empty, so the exception applies to the first partition with data.
    let mut request = fetch_request(&topic, &[(0, 0), (1, 0), (2, 0)]);
    request.max_bytes = 1;
    assert_eq!(batch_counts(&client.call(18, &request).await), [(0, 0), (1, 1), (2, 0)]);
    request.max_bytes = 50 << 20;
    for partition in &mut request.topics[0].partitions {
        partition.partition_max_bytes = 1;
    }
    assert_eq!(batch_counts(&client.call(18, &request).await), [(0, 0), (1, 1), (2, 0)]);
}

#[tokio::test]
async fn size_limits_apply_at_batch_boundaries() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 2, &[]).await;
    for partition in [0, 0, 0, 1, 1, 1] {
        append_to(&mut client, &topic, partition, 1000).await;
    }
    let mut request = fetch_request(&topic, &[(0, 0), (1, 0)]);
    request.topics[0].partitions[0].partition_max_bytes = 2500;
    assert_eq!(batch_counts(&client.call(18, &request).await), [(0, 2), (1, 3)]);
    request.max_bytes = 4000;
    assert_eq!(batch_counts(&client.call(18, &request).await), [(0, 2), (1, 1)]);
}

#[tokio::test]
async fn fetch_max_bytes_caps_the_response() {
    let node = TestNode::start(&["fetch.max.bytes=2500"]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    for _ in 0..4 {
        append_to(&mut client, &topic, 0, 1000).await;
    }
    let response = client.call(18, &fetch_request(&topic, &[(0, 0)])).await;
    assert_eq!(batch_counts(&response), [(0, 2)]);
    // A `min_bytes` above the broker's limit does not delay the response.
    let request = FetchRequest { min_bytes: 1 << 20, ..long_poll(&topic, 0) };
    assert_eq!(batch_counts(&client.call(18, &request).await), [(0, 2)]);
}

/// A read that stops at a size limit or a segment's end has more data behind it, so `min_bytes`
/// must not delay it.
#[tokio::test]
async fn fetch_does_not_wait_when_more_data_is_available() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[("segment.bytes", "1048576")]).await;
    for _ in 0..3 {
        append_to(&mut client, &topic, 0, 600_000).await;
    }
    let mut request = FetchRequest { min_bytes: 1 << 20, ..long_poll(&topic, 0) };
    let response = client.call(18, &request).await;
    assert_eq!(
        batch_counts(&response),
        [(0, 1)],
        "later batches are in other segments or above the limit"
    );
    request.topics[0].partitions[0].partition_max_bytes = 1000;
    assert_eq!(batch_counts(&client.call(18, &request).await), [(0, 1)]);
}

#[tokio::test]
async fn offset_within_a_batch_returns_the_whole_batch() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["a"])).await;
    client.append(&topic, batch(&["b", "c", "d"])).await;
    let data = client.fetch(&topic, 2).await;
    let offsets: Vec<_> = values(data.records.as_ref()).into_iter().map(|(o, _)| o.0).collect();
    assert_eq!(offsets, [1, 2, 3]);
}

#[tokio::test]
async fn aborted_transactions_is_non_null_only_for_read_committed() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["a"])).await;
    for version in [4, 18] {
        let mut request = fetch_request(&topic, &[(0, 0)]);
        let data = only_partition(client.call(version, &request).await);
        assert_eq!(data.aborted_transactions, None);
        request.isolation_level = 1;
        let data = only_partition(client.call(version, &request).await);
        assert_eq!(data.aborted_transactions, Some(vec![]));
        assert_eq!(values(data.records.as_ref()).len(), 1);
    }
}

/// KIP-595: a fetcher has diverged if its last fetched epoch ends before its fetch offset in the
/// leader's log.
#[tokio::test]
async fn diverged_fetcher_gets_the_diverging_epoch() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["a", "b"])).await;
    let node = node.restart().await;
    let mut client = node.connect().await;
    client.append(&topic, batch(&["c", "d"])).await;
    let mut request = long_poll(&topic, 3);
    request.topics[0].partitions[0].last_fetched_epoch = crate::client::FIRST_EPOCH;
    let data = only_partition(client.call(18, &request).await);
    assert_eq!(data.error_code, ErrorCode::None);
    assert_eq!(data.diverging_epoch.epoch, crate::client::FIRST_EPOCH);
    assert_eq!(data.diverging_epoch.end_offset, Offset(2));
    assert!(data.records.unwrap().is_empty());
}

#[tokio::test]
async fn response_lists_partitions_once_in_request_order() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 2, &[]).await;
    let response = client.call(18, &fetch_request(&topic, &[(1, 0), (0, 0), (1, 0)])).await;
    let indexes = response.responses[0].partitions.iter().map(|data| data.partition_index);
    assert_eq!(indexes.collect::<Vec<_>>(), [PartitionIndex(1), PartitionIndex(0)]);
}

/// KafkaJS resumes after the last record that it received, so a response without records makes it
/// repeat the same fetch forever.
#[tokio::test]
async fn consumer_advances_past_offsets_removed_by_compaction() {
    let node = TestNode::start(&["log.cleaner.backoff.ms=50"]).await;
    let mut client = node.connect().await;
    let configs = [("cleanup.policy", "compact"), ("segment.bytes", "1048576")];
    let topic = client.create_topic("t", 1, &configs).await;
    // All records have the same key.
    for _ in 0..50 {
        client.append(&topic, batch_of_size(100_000)).await;
    }
    let size = || node.log_size("t", 0);
    let deadline = Instant::now() + Duration::from_secs(30);
    while size() > 1_500_000 {
        assert!(Instant::now() < deadline, "{} bytes are left", size());
        tokio::time::sleep(SHORT_WAIT).await;
    }
    let mut next = 0;
    while next < 50 {
        let found = client.fetch(&topic, next).await;
        let last = values(found.records.as_ref()).last().map(|(offset, _)| offset.0);
        next = last.unwrap_or_else(|| panic!("no record from offset {next} on")) + 1;
    }
}
