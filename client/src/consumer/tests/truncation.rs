//! Tests of log truncation detection after a leader change (KIP-320).

use protocol::ApiKey;

use super::*;

async fn consumer_after_ten_records(broker: &FakeBroker, reset: OffsetReset) -> Consumer {
    fill(broker, 0, 0..5);
    fill(broker, 0, 5..10);
    let mut consumer = consumer(broker, reset).await;
    consumer.seek(&at(0), OffsetSpec::Beginning).unwrap();
    assert_eq!(read(&mut consumer).await, Vec::from_iter(0..10));
    consumer
}

#[tokio::test(start_paused = true)]
async fn clean_election_validates_the_position_once() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer_after_ten_records(&broker, OffsetReset::None).await;
    broker.elect(&at(0), 10);
    fill(&broker, 0, 10..12);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 2);
    assert_eq!(broker.epoch_requests(), 1);
    broker.elect(&at(0), 12);
    fill(&broker, 0, 12..14);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 2);
    assert_eq!(broker.epoch_requests(), 2);
}

#[tokio::test(start_paused = true)]
async fn epoch_without_records_is_not_a_truncation() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer_after_ten_records(&broker, OffsetReset::None).await;
    broker.elect(&at(0), 10);
    assert!(read(&mut consumer).await.is_empty());
    // The position gets leader epoch 4, which has no records.
    consumer.seek(&at(0), OffsetSpec::End).unwrap();
    assert!(read(&mut consumer).await.is_empty());
    broker.elect(&at(0), 10);
    assert!(consumer.poll(LONG_TIMEOUT).await.unwrap().is_empty());
    fill(&broker, 0, 10..12);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 2);
}

/// The divergence point comes from OffsetForLeaderEpoch or, if that API is too old for consumers,
/// from the next Fetch response.
#[tokio::test(start_paused = true)]
async fn reset_policy_resumes_at_the_divergence_point() {
    for version in [4, 2] {
        let broker = FakeBroker::with_topic("orders", 1);
        broker.limit_version(ApiKey::OffsetForLeaderEpoch, version);
        let mut consumer = consumer_after_ten_records(&broker, OffsetReset::Latest).await;
        broker.elect(&at(0), 5);
        fill(&broker, 0, 5..12);
        assert_eq!(read(&mut consumer).await, Vec::from_iter(5..12));
        assert_eq!(broker.epoch_requests() > 0, version == 4);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_epoch_is_a_truncation_although_the_log_is_longer() {
    for version in [4, 2] {
        let [broker, former] = [(); 2].map(|()| FakeBroker::with_topic("orders", 1));
        broker.limit_version(ApiKey::OffsetForLeaderEpoch, version);
        let mut consumer = consumer_after_ten_records(&broker, OffsetReset::Latest).await;
        broker.elect(&at(0), 10);
        fill(&broker, 0, 10..12);
        assert_eq!(read(&mut consumer).await, [10, 11]);
        fill(&former, 0, 0..10);
        fill(&former, 0, 10..15);
        broker.elect(&at(0), 12);
        broker.copy_log_of(&former, &at(0));
        assert_eq!(read(&mut consumer).await, Vec::from_iter(10..15));
    }
}

#[tokio::test(start_paused = true)]
async fn without_reset_policy_truncation_fails_polls_until_seek() {
    for version in [4, 2] {
        let broker = FakeBroker::with_topic("orders", 1);
        broker.limit_version(ApiKey::OffsetForLeaderEpoch, version);
        let mut consumer = consumer_after_ten_records(&broker, OffsetReset::None).await;
        broker.elect(&at(0), 5);
        fill(&broker, 0, 5..12);
        for _ in 0..2 {
            let error = consumer.poll(LONG_TIMEOUT).await.unwrap_err();
            let Error::LogTruncated { partition, offset, leader_epoch, diverging } = &error else {
                panic!("{error}");
            };
            assert_eq!((partition, *offset, *leader_epoch), (&at(0), Offset(10), LeaderEpoch(3)));
            assert_eq!(*diverging, Some((LeaderEpoch(3), Offset(5))));
            assert!(!error.is_retriable());
        }
        consumer.seek(&at(0), OffsetSpec::At(Offset(5))).unwrap();
        assert_eq!(read(&mut consumer).await, Vec::from_iter(5..12));
    }
}

#[tokio::test(start_paused = true)]
async fn fully_truncated_log_follows_the_reset_policy() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer_after_ten_records(&broker, OffsetReset::Earliest).await;
    broker.elect(&at(0), 0);
    fill(&broker, 0, 0..3);
    assert_eq!(read(&mut consumer).await, [0, 1, 2]);

    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer_after_ten_records(&broker, OffsetReset::None).await;
    broker.elect(&at(0), 0);
    let error = consumer.poll(LONG_TIMEOUT).await.unwrap_err();
    assert!(matches!(error, Error::LogTruncated { diverging: None, .. }));
}

#[tokio::test(start_paused = true)]
async fn truncation_of_unreturned_records_is_not_an_error() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    fill(&broker, 0, 10..20);
    let mut consumer = consumer(&broker, OffsetReset::None).await;
    consumer.seek(&at(0), OffsetSpec::Beginning).unwrap();
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 7);
    consumer.pause([&at(0)]).unwrap();
    broker.elect(&at(0), 10);
    fill(&broker, 0, 10..11);
    assert!(consumer.poll(Duration::from_millis(200)).await.unwrap().is_empty());
    assert_eq!(
        broker.epoch_requests(),
        2,
        "validates the fetch position, then the consumed position"
    );
    consumer.resume([&at(0)]).unwrap();
    assert_eq!(read(&mut consumer).await, [7, 8, 9, 10]);
}

#[tokio::test(start_paused = true)]
async fn seek_with_epoch_is_validated() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    broker.elect(&at(0), 5);
    fill(&broker, 0, 5..10);
    let mut consumer = consumer(&broker, OffsetReset::None).await;
    consumer.seek_with_epoch(&at(0), Offset(7), LeaderEpoch(4)).unwrap();
    assert_eq!(read(&mut consumer).await, [7, 8, 9]);
    consumer.seek_with_epoch(&at(0), Offset(7), LeaderEpoch(3)).unwrap();
    let error = consumer.poll(LONG_TIMEOUT).await.unwrap_err();
    let Error::LogTruncated { diverging, .. } = error else { panic!("{error}") };
    assert_eq!(diverging, Some((LeaderEpoch(3), Offset(5))));
}

#[tokio::test(start_paused = true)]
async fn unknown_epoch_is_retried_before_reporting_truncation() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::None).await;
    consumer.seek_with_epoch(&at(0), Offset(7), LeaderEpoch(4)).unwrap();
    assert!(consumer.poll(Duration::from_millis(10)).await.unwrap().is_empty());
    broker.elect(&at(0), 5);
    fill(&broker, 0, 5..10);
    assert_eq!(read(&mut consumer).await, [7, 8, 9]);

    consumer.seek_with_epoch(&at(0), Offset(7), LeaderEpoch(9)).unwrap();
    let error = consumer.poll(Duration::from_secs(60)).await.unwrap_err();
    assert!(matches!(error, Error::LogTruncated { diverging: None, .. }));
}
