//! Tests of the consumer against the fake broker.

mod idle;
mod pausing;
mod properties;
mod sessions;
mod truncation;

use std::collections::BTreeSet;

use protocol::{ApiKey, PartitionIndex, records::BatchBuilder};
use tokio::time::{sleep, timeout};

use super::*;
use crate::fake::FakeBroker;

const LONG_TIMEOUT: Duration = Duration::from_secs(5);
const SHORT_TIMEOUT: Duration = Duration::from_millis(30);

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
}

fn fill(broker: &FakeBroker, partition: i32, numbers: Range<i64>) {
    let mut builder = BatchBuilder::new();
    for number in numbers {
        builder.append(Timestamp(number * 10), None, Some(number.to_string().as_bytes()), &[]);
    }
    broker.append(&at(partition), builder.finish(&Default::default()));
}

fn options(offset_reset: OffsetReset) -> ConsumerOptions {
    ConsumerOptions {
        offset_reset,
        max_wait: Duration::from_millis(20),
        poll_records_max: 7,
        ..Default::default()
    }
}

async fn consumer(broker: &FakeBroker, offset_reset: OffsetReset) -> Consumer {
    let options = options(offset_reset);
    let mut consumer = Consumer::new(broker.cluster().await, options);
    consumer.assign([at(0)]);
    consumer
}

/// Polls until a poll returns no records.
async fn read(consumer: &mut Consumer) -> Vec<i64> {
    let mut values = Vec::new();
    loop {
        let records = consumer.poll(SHORT_TIMEOUT).await.unwrap();
        if records.is_empty() {
            return values;
        }
        assert!(records.len() <= 7);
        for record in records {
            let text = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
            values.push(text.parse().unwrap());
            assert_eq!(record.offset.0 * 10, record.timestamp.0);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn reads_in_order_from_earliest_or_latest() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    fill(&broker, 0, 10..13);
    let mut early = consumer(&broker, OffsetReset::Earliest).await;
    let mut late = consumer(&broker, OffsetReset::Latest).await;
    assert_eq!(read(&mut early).await, Vec::from_iter(0..13));
    assert_eq!(early.position(&at(0)).await.unwrap(), Offset(13));
    assert_eq!(early.high_watermark(&at(0)), Some(Offset(13)));
    assert_eq!(late.position(&at(0)).await.unwrap(), Offset(13));
    fill(&broker, 0, 13..15);
    assert_eq!(read(&mut early).await, [13, 14]);
    assert_eq!(read(&mut late).await, [13, 14]);
}

#[tokio::test(start_paused = true)]
async fn position_is_the_next_record_to_return() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 7);
    assert_eq!(consumer.position(&at(0)).await.unwrap(), Offset(7));
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 3);
    assert_eq!(consumer.position(&at(0)).await.unwrap(), Offset(10));
}

#[tokio::test(start_paused = true)]
async fn seek_supports_offsets_ends_and_timestamps() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    let mut consumer = consumer(&broker, OffsetReset::None).await;
    for (spec, expected) in [
        (OffsetSpec::At(Offset(4)), 4..10),
        (OffsetSpec::Beginning, 0..10),
        (OffsetSpec::End, 10..10),
        (OffsetSpec::Time(Timestamp(55)), 6..10),
        (OffsetSpec::Time(Timestamp(1000)), 10..10),
        (OffsetSpec::At(Offset(10)), 10..10),
    ] {
        consumer.seek(&at(0), spec).unwrap();
        assert_eq!(read(&mut consumer).await, Vec::from_iter(expected), "{spec:?}");
    }
    let error = consumer.seek(&at(1), OffsetSpec::End).unwrap_err();
    assert!(matches!(error, Error::NotAssigned { .. }));
}

#[tokio::test(start_paused = true)]
async fn seek_drops_buffered_records() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..20);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    consumer.poll(LONG_TIMEOUT).await.unwrap();
    consumer.seek(&at(0), OffsetSpec::At(Offset(18))).unwrap();
    assert_eq!(read(&mut consumer).await, [18, 19]);
}

#[tokio::test(start_paused = true)]
async fn leaderless_partition_does_not_block_others() {
    let broker = FakeBroker::with_topic("orders", 2);
    broker.set_leaderless(&at(1), true);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    consumer.assign([at(0), at(1)]);
    read(&mut consumer).await;
    let started = Instant::now();
    for offset in 0..50 {
        fill(&broker, 0, offset..offset + 1);
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 1);
    }
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn busy_partition_does_not_delay_anothers_error() {
    let broker = FakeBroker::with_topic("orders", 2);
    let options = ConsumerOptions { poll_records_max: 1, ..options(OffsetReset::None) };
    let mut consumer = Consumer::new(broker.cluster().await, options);
    fill(&broker, 0, 0..100);
    consumer.assign([at(0), at(1)]);
    consumer.seek(&at(0), OffsetSpec::At(Offset(0))).unwrap();
    consumer.seek(&at(1), OffsetSpec::At(Offset(7))).unwrap();
    let (mut records, mut errors) = (0, 0);
    while records < 100 {
        match consumer.poll(LONG_TIMEOUT).await {
            Ok(some) => records += some.len(),
            Err(Error::OffsetOutOfRange { partition, .. }) => {
                assert_eq!(partition, at(1));
                errors += 1;
                consumer.seek(&at(1), OffsetSpec::At(Offset(0))).unwrap();
            }
            Err(other) => panic!("{other}"),
        }
    }
    assert_eq!(errors, 1, "a seek must clear the error");
}

#[tokio::test(start_paused = true)]
async fn metadata_in_use_is_refreshed_before_it_expires() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    let age_max = consumer.cluster.options().metadata_age_max;
    for round in 0..3 {
        fill(&broker, 0, round * 5..round * 5 + 5);
        let started = Instant::now();
        assert_eq!(read(&mut consumer).await.len(), 5);
        assert!(started.elapsed() < LONG_TIMEOUT / 5, "{:?}", started.elapsed());
        sleep(age_max * 2 / 3).await;
        // After the background refresh, the last round needs no Metadata response.
        broker.ignore((round == 1).then_some(ApiKey::Metadata));
    }
}

#[tokio::test(start_paused = true)]
async fn out_of_range_position_follows_the_reset_policy() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    fill(&broker, 0, 5..10);
    broker.delete_before(&at(0), 5);
    for (reset, expected) in [(OffsetReset::Earliest, 5..10), (OffsetReset::Latest, 10..10)] {
        let mut consumer = consumer(&broker, reset).await;
        consumer.seek(&at(0), OffsetSpec::At(Offset(2))).unwrap();
        assert_eq!(read(&mut consumer).await, Vec::from_iter(expected));
    }
    let mut strict = consumer(&broker, OffsetReset::None).await;
    assert!(matches!(strict.poll(LONG_TIMEOUT).await, Err(Error::OffsetOutOfRange { .. })));
    strict.seek(&at(0), OffsetSpec::At(Offset(2))).unwrap();
    let error = strict.poll(LONG_TIMEOUT).await.unwrap_err();
    assert!(matches!(error, Error::OffsetOutOfRange { offset: Offset(2), .. }));
    strict.seek(&at(0), OffsetSpec::Beginning).unwrap();
    assert_eq!(strict.poll(LONG_TIMEOUT).await.unwrap()[0].offset, Offset(5));
}

#[tokio::test(start_paused = true)]
async fn default_policy_starts_at_the_end_and_resumes_at_the_oldest_record() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    fill(&broker, 0, 5..10);
    broker.delete_before(&at(0), 5);
    let mut consumer = consumer(&broker, OffsetReset::default()).await;
    assert!(read(&mut consumer).await.is_empty() && consumer.take_resets().is_empty());

    for lost in [Offset(2), Offset(50)] {
        consumer.seek(&at(0), OffsetSpec::At(lost)).unwrap();
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap()[0].offset, Offset(5));
        let reset = PositionReset { partition: at(0), cause: ResetCause::OutOfRange(lost) };
        assert_eq!(consumer.take_resets(), [reset]);
    }
}

#[tokio::test(start_paused = true)]
async fn retriable_errors_are_retried() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    broker.fail_fetch([
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::UnknownLeaderEpoch,
        ErrorCode::KafkaStorageError,
    ]);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
}

#[tokio::test(start_paused = true)]
async fn fatal_error_is_returned_and_polling_continues() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    for code in [ErrorCode::TopicAuthorizationFailed, ErrorCode::CorruptMessage] {
        broker.fail_fetch([code]);
        let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
        let error = consumer.poll(LONG_TIMEOUT).await.unwrap_err();
        assert_eq!(error.code(), Some(code));
        assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
    }
}

#[tokio::test(start_paused = true)]
async fn fetching_resumes_after_a_broker_outage() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 5);
    broker.set_down(true);
    assert!(consumer.poll(Duration::from_millis(60)).await.unwrap().is_empty());
    broker.set_down(false);
    fill(&broker, 0, 5..6);
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn partitions_are_served_fairly() {
    let broker = FakeBroker::with_topic("orders", 3);
    for partition in 0..3 {
        fill(&broker, partition, 0..100);
    }
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    consumer.assign((0..3).map(at));
    let mut seen = BTreeSet::new();
    for _ in 0..4 {
        seen.extend(consumer.poll(LONG_TIMEOUT).await.unwrap().into_iter().map(|r| r.partition));
    }
    assert_eq!(seen.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn assign_keeps_the_positions_of_retained_partitions() {
    let broker = FakeBroker::with_topic("orders", 2);
    fill(&broker, 0, 0..5);
    fill(&broker, 1, 0..5);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(read(&mut consumer).await.len(), 5);
    consumer.assign([at(0), at(1)]);
    assert_eq!(read(&mut consumer).await.len(), 5);
    consumer.assign([at(1)]);
    assert_eq!(consumer.assignment().collect::<Vec<_>>(), [&at(1)]);
    assert!(consumer.position(&at(0)).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn poll_respects_its_timeout() {
    let broker = FakeBroker::with_topic("orders", 1);
    let mut consumer = consumer(&broker, OffsetReset::Latest).await;
    let started_at = Instant::now();
    assert!(consumer.poll(SHORT_TIMEOUT).await.unwrap().is_empty());
    assert!(started_at.elapsed() >= SHORT_TIMEOUT && started_at.elapsed() < LONG_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn consumer_is_usable_from_another_task() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..3);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    let task = tokio::spawn(async move {
        consumer.position(&at(0)).await.unwrap();
        consumer.poll(LONG_TIMEOUT).await.unwrap().len()
    });
    assert_eq!(task.await.unwrap(), 3);
}

#[tokio::test(start_paused = true)]
async fn reset_by_duration_starts_at_the_matching_timestamp() {
    let broker = FakeBroker::with_topic("orders", 1);
    let now = broker.cluster().await.env().clock.now();
    let mut builder = BatchBuilder::new();
    for hours in [5, 3, 1] {
        builder.append(Timestamp(now.0 - hours * 3_600_000), None, None, &[]);
    }
    broker.append(&at(0), builder.finish(&Default::default()));
    let reset = OffsetReset::ByDuration(Duration::from_secs(4 * 3600));
    let mut consumer = consumer(&broker, reset).await;
    assert_eq!(consumer.position(&at(0)).await.unwrap(), Offset(1));
}

#[tokio::test(start_paused = true)]
async fn offset_lookups_need_no_assignment() {
    let broker = FakeBroker::with_topic("orders", 2);
    fill(&broker, 0, 0..5);
    fill(&broker, 0, 5..10);
    broker.delete_before(&at(0), 5);
    let consumer = Consumer::new(broker.cluster().await, options(OffsetReset::None));
    let both = || [at(0), at(1)];
    let beginnings = consumer.beginning_offsets(both()).await.unwrap();
    assert_eq!(beginnings, BTreeMap::from([(at(0), Offset(5)), (at(1), Offset(0))]));
    let ends = consumer.end_offsets(both()).await.unwrap();
    assert_eq!(ends, BTreeMap::from([(at(0), Offset(10)), (at(1), Offset(0))]));
    let times = both().map(|at| (at, Timestamp(65)));
    let found = consumer.offsets_for_times(times).await.unwrap();
    assert_eq!(found[&at(0)].offset, Some(Offset(7)));
    assert_eq!(found[&at(1)].offset, None);
}

#[tokio::test(start_paused = true)]
async fn lag_counts_unreturned_records() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(consumer.lag(&at(0)), None);
    consumer.poll(LONG_TIMEOUT).await.unwrap();
    assert_eq!(consumer.lag(&at(0)), Some(3));
    read(&mut consumer).await;
    assert_eq!(consumer.lag(&at(0)), Some(0));
}

#[tokio::test(start_paused = true)]
async fn read_ahead_is_bounded() {
    let broker = FakeBroker::with_topic("orders", 3);
    for partition in 0..3 {
        for batch in 0..50 {
            fill(&broker, partition, batch * 10..batch * 10 + 10);
        }
    }
    let options = ConsumerOptions { read_ahead_bytes: 2000, ..options(OffsetReset::Earliest) };
    let mut consumer = Consumer::new(broker.cluster().await, options);
    consumer.assign((0..3).map(at));
    let mut count = 0;
    while count < 1500 {
        count += consumer.poll(LONG_TIMEOUT).await.unwrap().len();
        let buffered: usize = consumer.brokers.values().map(|peer| peer.memory.bytes()).sum();
        assert!(buffered <= 2000, "{buffered} bytes");
    }
    let requests = broker.take_fetch_requests();
    assert!(requests.iter().all(|request| request.max_bytes == 1000));
}

#[tokio::test(start_paused = true)]
async fn empty_partition_does_not_delay_a_busy_one() {
    let broker = FakeBroker::with_topic("orders", 2);
    for batch in 0..50 {
        fill(&broker, 0, batch * 10..batch * 10 + 10);
    }
    let options = ConsumerOptions {
        partition_max_bytes: 500,
        max_wait: Duration::from_secs(100),
        ..options(OffsetReset::Earliest)
    };
    let mut consumer = Consumer::new(broker.cluster().await, options);
    consumer.assign([at(0), at(1)]);
    let started_at = Instant::now();
    let mut count = 0;
    while count < 500 {
        count += consumer.poll(LONG_TIMEOUT).await.unwrap().len();
    }
    assert!(started_at.elapsed() < Duration::from_secs(1), "{:?}", started_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn buffered_records_are_returned_before_an_offset_reset() {
    let broker = FakeBroker::with_topic("orders", 1);
    fill(&broker, 0, 0..10);
    let mut consumer = consumer(&broker, OffsetReset::Earliest).await;
    assert_eq!(consumer.poll(LONG_TIMEOUT).await.unwrap().len(), 7);
    fill(&broker, 0, 10..20);
    fill(&broker, 0, 20..30);
    broker.delete_before(&at(0), 20);
    sleep(SHORT_TIMEOUT).await;
    assert_eq!(read(&mut consumer).await, [7, 8, 9].into_iter().chain(20..30).collect::<Vec<_>>());
}
