//! Tests with long pauses between polls, and with re-created topics.

use super::*;

/// Returns a consumer with buffered records, so that its next poll does not wait.
async fn consumer_with_buffered_records(broker: &FakeBroker) -> Consumer {
    fill(broker, 0, 0..5);
    let options = ConsumerOptions { poll_records_max: 1, ..options(OffsetReset::Earliest) };
    let mut consumer = Consumer::new(broker.cluster().await, options);
    consumer.assign([at(0)]);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 1);
    consumer
}

#[tokio::test(start_paused = true)]
async fn unpolled_consumer_does_not_block_metadata_requests() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer_with_buffered_records(&broker).await;
    let cluster = consumer.cluster.clone();
    for round in 1..4 {
        sleep(SHORT_TIMEOUT).await;
        // The next poll starts a metadata refresh and returns a record without waiting for it.
        cluster.invalidate(&at(0).topic);
        consumer.resume([&at(0)]).unwrap();
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 1, "round {round}");
        cluster.invalidate(&at(0).topic);
        let others = timeout(LONG_TIMEOUT, cluster.topic(&at(0).topic)).await;
        others.expect("another user of the cluster is not blocked").unwrap();
        let ends = timeout(LONG_TIMEOUT, consumer.end_offsets([at(0)])).await;
        assert_eq!(
            ends.expect("the consumer's own lookup is not blocked").unwrap()[&at(0)],
            Offset(5)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn records_appended_during_a_timestamp_lookup_are_read() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    read(&mut consumer).await;
    consumer.seek(&at(0), OffsetSpec::Time(Timestamp(45))).unwrap();
    assert!(consumer.poll(Duration::ZERO).await.unwrap().is_empty());
    sleep(SHORT_TIMEOUT).await;
    // The lookup found no record, and its response is not handled until the next poll.
    fill(&broker, 0, 5..7);
    assert_eq!(read(&mut consumer).await, [5, 6]);
}

#[tokio::test(start_paused = true)]
async fn recreated_topic_is_read_from_the_beginning() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(read(&mut consumer).await.len(), 5);
    broker.create(&at(0).topic, 1);
    fill(&broker, 0, 0..8);
    assert_eq!(read(&mut consumer).await, Vec::from_iter(0..8));
    consumer.seek(&at(0), OffsetSpec::At(Offset(6))).unwrap();
    assert_eq!(read(&mut consumer).await, [6, 7]);
}

#[tokio::test(start_paused = true)]
async fn stale_topic_id_does_not_reset_the_position() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(read(&mut consumer).await.len(), 5);
    broker.report_stale_topic_ids(true);
    consumer.cluster.invalidate(&at(0).topic);
    consumer.resume([&at(0)]).unwrap();
    assert!(consumer.poll(LONG_TIMEOUT).await.unwrap().is_empty());
    assert!(consumer.position(&at(0)).await.is_ok());
    broker.report_stale_topic_ids(false);
    fill(&broker, 0, 5..7);
    assert_eq!(read(&mut consumer).await, [5, 6]);
}
