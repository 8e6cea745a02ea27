//! Tests of fetch sessions (KIP-227) against several broker versions.

use protocol::{ApiKey, api::fetch::FetchRequest};

use super::*;

/// The number of partitions that a request lists, and the number that it forgets.
fn partition_counts(request: &FetchRequest) -> (usize, usize) {
    let named = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let forgotten = request.forgotten_topics_data.iter();
    (named, forgotten.map(|topic| topic.partitions.len()).sum())
}

async fn consumer_of_three_partitions(broker: &FakeBroker) -> Consumer {
    for partition in 0..3 {
        fill(broker, partition, 0..5);
    }
    let mut consumer = consumer(broker, OffsetReset::Earliest).await;
    consumer.assign((0..3).map(at));
    consumer
}

#[tokio::test(start_paused = true)]
async fn incremental_fetch_lists_only_changed_partitions() {
    let broker = FakeBroker::with_topic("orders", 3);
    broker.enable_fetch_sessions();
    let mut consumer = consumer_of_three_partitions(&broker).await;
    assert_eq!(read(&mut consumer).await.len(), 15);
    read(&mut consumer).await;
    let requests = broker.take_fetch_requests();
    assert_eq!((requests[0].session_epoch, partition_counts(&requests[0])), (0, (3, 0)));
    assert_eq!(requests[1].session_epoch, 1);
    assert_eq!(partition_counts(requests.last().unwrap()), (0, 0));

    fill(&broker, 1, 5..7);
    assert_eq!(read(&mut consumer).await, [5, 6]);
    consumer.pause([&at(0)]).unwrap();
    read(&mut consumer).await;
    let requests = broker.take_fetch_requests();
    assert!(requests.iter().any(|request| partition_counts(request) == (1, 0)));
    assert!(requests.iter().any(|request| partition_counts(request) == (0, 1)));
    assert!(requests.iter().all(|request| request.session_epoch > 1));
}

#[tokio::test(start_paused = true)]
async fn reassigned_partition_gets_its_high_watermark_again() {
    let broker = FakeBroker::with_topic("orders", 3);
    broker.enable_fetch_sessions();
    let mut consumer = consumer_of_three_partitions(&broker).await;
    assert_eq!(read(&mut consumer).await.len(), 15);
    consumer.assign([at(0), at(1)]);
    consumer.assign((0..3).map(at));
    assert_eq!(consumer.high_watermark(&at(2)), None);
    consumer.seek(&at(2), OffsetSpec::End).unwrap();
    assert!(consumer.poll(LONG_TIMEOUT).await.unwrap().is_empty());
    assert_eq!(consumer.high_watermark(&at(2)), Some(Offset(5)));
    assert_eq!(broker.fetch_sessions(), 1);
}

#[tokio::test(start_paused = true)]
async fn evicted_session_is_replaced() {
    let broker = FakeBroker::with_topic("orders", 3);
    broker.enable_fetch_sessions();
    let mut consumer = consumer_of_three_partitions(&broker).await;
    assert_eq!(read(&mut consumer).await.len(), 15);
    broker.evict_fetch_sessions();
    fill(&broker, 2, 5..6);
    assert_eq!(read(&mut consumer).await, [5]);
    assert_eq!(broker.fetch_sessions(), 1);
}

#[tokio::test(start_paused = true)]
async fn disconnect_replaces_the_session_without_losing_records() {
    let broker = FakeBroker::with_topic("orders", 3);
    broker.enable_fetch_sessions();
    let mut consumer = consumer_of_three_partitions(&broker).await;
    assert_eq!(read(&mut consumer).await.len(), 15);
    broker.set_down(true);
    assert!(consumer.poll(Duration::from_millis(60)).await.unwrap().is_empty());
    broker.set_down(false);
    fill(&broker, 0, 5..6);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 1);
    assert_eq!(broker.fetch_sessions(), 1, "the new session must replace the old one");
}

#[tokio::test(start_paused = true)]
async fn fetches_from_older_brokers() {
    // Sessions exist from v7, and topic ids from v13.
    for version in [4, 6, 7, 12, 13] {
        let broker = FakeBroker::with_topic("orders", 3);
        broker.enable_fetch_sessions();
        broker.limit_version(ApiKey::Fetch, version);
        let mut consumer = consumer_of_three_partitions(&broker).await;
        assert_eq!(read(&mut consumer).await.len(), 15);
        fill(&broker, 1, 5..7);
        assert_eq!(read(&mut consumer).await, [5, 6]);
        assert_eq!(broker.fetch_sessions(), usize::from(version >= 7));
    }
}

#[tokio::test(start_paused = true)]
async fn close_ends_the_session() {
    let broker = FakeBroker::with_topic("orders", 3);
    broker.enable_fetch_sessions();
    let mut consumer = consumer_of_three_partitions(&broker).await;
    assert_eq!(read(&mut consumer).await.len(), 15);
    assert_eq!(broker.fetch_sessions(), 1);
    // Leave a fetch in flight.
    consumer.poll(Duration::from_millis(1)).await.unwrap();
    consumer.close().await;
    assert_eq!(broker.fetch_sessions(), 0);
}

#[tokio::test(start_paused = true)]
async fn close_does_not_wait_for_an_unreachable_broker() {
    let broker = FakeBroker::with_topic("orders", 3);
    broker.enable_fetch_sessions();
    let mut consumer = consumer_of_three_partitions(&broker).await;
    assert_eq!(read(&mut consumer).await.len(), 15);
    broker.set_down(true);
    let started_at = Instant::now();
    consumer.close().await;
    assert!(started_at.elapsed() < LONG_TIMEOUT);
}
