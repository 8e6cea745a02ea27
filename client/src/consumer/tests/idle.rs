//! Applications that work for long between two polls.

use super::*;

/// Reads one record, with another one at hand, so that the next poll doesn't wait for anything.
async fn in_the_middle(broker: &FakeBroker) -> Consumer {
    fill(broker, 0, 0..5);
    let options = ConsumerOptions { poll_records_max: 1, ..options(OffsetReset::Earliest) };
    let mut consumer = Consumer::new(broker.cluster().await, options);
    consumer.assign([at(0)]);
    assert_eq!(consumer.poll(SOON).await.unwrap().len(), 1);
    consumer
}

#[tokio::test(start_paused = true)]
async fn nobody_waits_for_a_consumer_that_is_not_polled() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = in_the_middle(&broker).await;
    let cluster = consumer.cluster.clone();
    for round in 1..4 {
        sleep(AT_ONCE).await;
        // The next poll finds that it doesn't know the leader, asks, and has a record to return.
        cluster.invalidate(&at(0).topic);
        consumer.resume([&at(0)]).unwrap();
        assert_eq!(consumer.poll(SOON).await.unwrap().len(), 1, "round {round}");
        cluster.invalidate(&at(0).topic);
        let others = timeout(SOON, cluster.topic(&at(0).topic)).await;
        others.expect("somebody else asks about the same topic").unwrap();
        let ends = timeout(SOON, consumer.end_offsets([at(0)])).await;
        assert_eq!(ends.expect("its own question").unwrap()[&at(0)], Offset(5));
    }
}

#[tokio::test(start_paused = true)]
async fn what_comes_after_a_search_by_time_has_begun_is_read() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    read(&mut consumer).await;
    consumer.seek(&at(0), Place::Time(Timestamp(45))).unwrap();
    assert!(consumer.poll(Duration::ZERO).await.unwrap().is_empty());
    sleep(AT_ONCE).await;
    // The answer waits for the next poll, and there was no such record yet.
    fill(&broker, 0, 5..7);
    assert_eq!(read(&mut consumer).await, [5, 6]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_was_created_again_is_read_from_its_beginning() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(read(&mut consumer).await.len(), 5);
    broker.create(&at(0).topic, 1);
    fill(&broker, 0, 0..8);
    assert_eq!(read(&mut consumer).await, Vec::from_iter(0..8));
    consumer.seek(&at(0), Place::At(Offset(6))).unwrap();
    assert_eq!(read(&mut consumer).await, [6, 7]);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_tells_of_an_old_topic_does_not_make_it_forget_its_place() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(read(&mut consumer).await.len(), 5);
    broker.tell_of_old_topics(true);
    consumer.cluster.invalidate(&at(0).topic);
    consumer.resume([&at(0)]).unwrap();
    assert!(consumer.poll(SOON).await.unwrap().is_empty());
    assert!(consumer.position(&at(0)).await.is_ok());
    broker.tell_of_old_topics(false);
    fill(&broker, 0, 5..7);
    assert_eq!(read(&mut consumer).await, [5, 6]);
}
