//! Tests of pausing and resuming partitions.

use super::*;

#[tokio::test(start_paused = true)]
async fn paused_partition_returns_no_records() {
    let broker = FakeBroker::with_topic("orders", 2);
    fill(&broker, 0, 0..5);
    fill(&broker, 1, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    consumer.assign([at(0), at(1)]);
    consumer.pause([&at(1)]).unwrap();
    assert_eq!(consumer.paused().collect::<Vec<_>>(), [&at(1)]);
    assert_eq!(read(&mut consumer).await.len(), 5);
    assert_eq!(consumer.position(&at(1)).await.unwrap(), Offset(0));
    consumer.resume([&at(1)]).unwrap();
    assert_eq!(consumer.paused().count(), 0);
    assert_eq!(read(&mut consumer).await.len(), 5);
}

#[tokio::test(start_paused = true)]
async fn pause_keeps_buffered_records() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..20);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 7);
    consumer.pause([&at(0)]).unwrap();
    assert!(read(&mut consumer).await.is_empty());
    consumer.resume([&at(0)]).unwrap();
    assert_eq!(read(&mut consumer).await, Vec::from_iter(7..20));
    let requests = broker.take_fetch_requests();
    let mut partitions = requests.iter().flat_map(|r| &r.topics).flat_map(|t| &t.partitions);
    assert!(partitions.all(|partition| [0, 20].contains(&partition.fetch_offset.0)));
}

#[tokio::test(start_paused = true)]
async fn paused_partition_releases_memory_for_others() {
    let broker = FakeBroker::with_topic("orders", 2);
    for partition in 0..2 {
        for batch in 0..20 {
            fill(&broker, partition, batch * 10..batch * 10 + 10);
        }
    }
    let options = ConsumerOptions { read_ahead_bytes: 1000, ..options(OffsetReset::Earliest) };
    let mut consumer = Consumer::new(broker.cluster().await, options);
    consumer.assign([at(0)]);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 7);
    sleep(SHORT_TIMEOUT).await;
    consumer.assign([at(0), at(1)]);
    consumer.pause([&at(0)]).unwrap();
    assert_eq!(read(&mut consumer).await.len(), 200);
    consumer.resume([&at(0)]).unwrap();
    assert_eq!(read(&mut consumer).await, Vec::from_iter(7..200));
}

#[tokio::test(start_paused = true)]
async fn paused_partition_can_seek() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    let mut consumer = consumer(&broker, OffsetReset::None).await;
    consumer.pause([&at(0)]).unwrap();
    consumer.seek(&at(0), OffsetSpec::Time(Timestamp(75))).unwrap();
    assert!(read(&mut consumer).await.is_empty());
    assert_eq!(consumer.position(&at(0)).await.unwrap(), Offset(8));
    consumer.resume([&at(0)]).unwrap();
    assert_eq!(read(&mut consumer).await, [8, 9]);
}

#[tokio::test(start_paused = true)]
async fn pausing_an_unassigned_partition_fails() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer(&broker, OffsetReset::None).await;
    let error = consumer.pause([&at(0), &at(1)]).unwrap_err();
    assert!(matches!(error, Error::NotAssigned { partition } if partition == at(1)));
    assert_eq!(consumer.paused().count(), 0, "a failed pause must pause nothing");
}
