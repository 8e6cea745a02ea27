//! Tests of the producer against the fake broker.

use std::time::Duration;

use futures_util::future::join_all;
use protocol::{
    ApiKey, Offset, Timestamp, TopicName,
    records::{Batch as Decoded, Compression},
};

use super::*;
use crate::{
    fake::{FakeBroker, Fault},
    partitioner::{Partitioner, partition_of},
};

fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(partition) }
}

fn numbered(number: usize) -> ProducerRecord {
    ProducerRecord::new("orders", number.to_string()).with_partition(PartitionIndex(0))
}

fn options() -> ProducerOptions {
    ProducerOptions { linger: Duration::from_millis(1), ..Default::default() }
}

async fn producer(broker: &FakeBroker, options: ProducerOptions) -> Producer {
    Producer::new(broker.cluster().await, options)
}

fn numbers(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

#[tokio::test(start_paused = true)]
async fn delivery_reports_partition_offset_and_timestamp() {
    let broker = FakeBroker::with_topic("orders", 3);
    let producer = producer(&broker, options()).await;
    for number in 0..3 {
        let record = ProducerRecord::new("orders", "value").with_key("21");
        let record = ProducerRecord { timestamp: Some(Timestamp(number)), ..record };
        let delivery = producer.send(record).await.unwrap();
        let expected = Delivery {
            topic: "orders".into(),
            partition: partition_of(b"21", 3),
            offset: Some(Offset(number)),
            timestamp: Timestamp(number),
        };
        assert_eq!(delivery, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn records_are_batched_in_order() {
    for compression in Compression::ALL {
        let broker = FakeBroker::with_topic("orders", 1);
        let options = ProducerOptions { compression, ..options() };
        let producer = producer(&broker, options).await;
        let mut sent = Vec::new();
        for number in 0..5000 {
            sent.push(producer.queue(numbered(number)).await.unwrap());
        }
        for (number, sent) in (0..).zip(sent) {
            assert_eq!(sent.delivery().await.unwrap().offset, Some(Offset(number)));
        }
        assert_eq!(broker.values(&at(0)), numbers(0..5000));
        assert!(broker.produce_requests() < 50, "{}", broker.produce_requests());
    }
}

#[tokio::test(start_paused = true)]
async fn records_are_appended_once_and_in_order_under_faults() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions { batch_bytes: 200, ..options() };
    let producer = producer(&broker, options).await;
    let faults = [
        Fault::None,
        Fault::LoseResponse,
        Fault::Reject(ErrorCode::NotLeaderOrFollower),
        Fault::None,
        Fault::LoseRequest,
        Fault::None,
        Fault::Reject(ErrorCode::NotEnoughReplicasAfterAppend),
        Fault::LoseResponse,
    ];
    broker.fail_produce(faults.into_iter().cycle().take(80));
    let mut sent = Vec::new();
    for number in 0..1000 {
        sent.push(producer.queue(numbered(number)).await.unwrap());
    }
    for (number, sent) in (0..).zip(sent) {
        assert_eq!(sent.delivery().await.unwrap().offset, Some(Offset(number)));
    }
    assert_eq!(broker.values(&at(0)), numbers(0..1000));
    assert!(broker.connections() > 10);
}

#[tokio::test(start_paused = true)]
async fn rejected_record_does_not_fail_later_ones() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions { batch_bytes: 1, linger: Duration::ZERO, ..options() };
    let producer = producer(&broker, options).await;
    producer.send(numbered(0)).await.unwrap();
    broker.fail_produce([Fault::Reject(ErrorCode::MessageTooLarge)]);
    let mut sent = Vec::new();
    for number in 1..20 {
        sent.push(producer.queue(numbered(number)).await.unwrap());
    }
    for (number, sent) in (1..).zip(sent) {
        let result = sent.delivery().await;
        match number {
            1 => assert_eq!(result.unwrap_err().code(), Some(ErrorCode::MessageTooLarge)),
            _ => assert_eq!(result.unwrap().offset, Some(Offset(number - 1)), "{number}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn leaderless_partition_does_not_block_others() {
    let broker = FakeBroker::with_topic("orders", 2);
    broker.set_leaderless(&at(1), true);
    let producer = producer(&broker, options()).await;
    let to = |partition| numbered(0).with_partition(PartitionIndex(partition));
    let waiting = producer.queue(to(1)).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let started = Instant::now();
    for _ in 0..100 {
        producer.send(to(0)).await.unwrap();
    }
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    broker.set_leaderless(&at(1), false);
    waiting.delivery().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn acks_none_reports_no_offset() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, ProducerOptions { acks: Acks::None, ..options() }).await;
    for number in 0..10 {
        assert_eq!(producer.send(numbered(number)).await.unwrap().offset, None);
    }
    while broker.values(&at(0)).len() < 10 {
        tokio::task::yield_now().await;
    }
    assert_eq!(broker.values(&at(0)), numbers(0..10));
}

#[tokio::test(start_paused = true)]
async fn non_idempotent_batches_have_no_producer_id() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, ProducerOptions { acks: Acks::Leader, ..options() }).await;
    producer.send(numbered(0)).await.unwrap();
    assert!(!broker.with_batches(&at(0), |bytes| {
        Decoded::decode(&bytes[0], 1 << 20).unwrap().header().has_producer_id()
    }));
}

#[tokio::test(start_paused = true)]
async fn full_buffer_blocks_queueing() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions {
        buffer_bytes: 500,
        linger: Duration::from_secs(60),
        block_max: Duration::from_millis(20),
        ..options()
    };
    let producer = producer(&broker, options).await;
    let mut sent = Vec::new();
    let error = loop {
        match producer.queue(numbered(sent.len())).await {
            Ok(one) => sent.push(one),
            Err(error) => break error,
        }
    };
    assert!(matches!(error, Error::BufferFull { .. }) && error.is_retriable());
    assert!((2..40).contains(&sent.len()), "{}", sent.len());
    producer.flush().await;
    assert_eq!(broker.values(&at(0)), numbers(0..sent.len()));
    // The flush released the buffer space.
    let _sent = producer.queue(numbered(0)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn oversized_record_fails_immediately() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, options()).await;
    let record = ProducerRecord::new("orders", vec![0; 1 << 20]);
    assert!(matches!(producer.send(record).await, Err(Error::RecordTooLarge { .. })));
    let record = ProducerRecord::new("orders", vec![0; 1_000_000]);
    producer.send(record).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn unknown_topic_or_partition_fails_after_block_max() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions { block_max: Duration::from_millis(30), ..options() };
    let producer = producer(&broker, options).await;
    let elsewhere = numbered(0).with_partition(PartitionIndex(1));
    for record in [ProducerRecord::new("nowhere", "x"), elsewhere] {
        let error = producer.send(record).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));
    }
}

#[tokio::test(start_paused = true)]
async fn metadata_timeouts_do_not_accumulate() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, options()).await;
    broker.ignore(Some(ApiKey::Metadata));
    let connect_timeout = producer.shared.cluster.options().connection.connect_timeout;
    let started_at = Instant::now();
    let topics = (0..20).map(|i| TopicName::from(format!("new-{i}")));
    let lookups = topics.map(|topic| {
        let cluster = producer.shared.cluster.clone();
        async move { cluster.topic(&topic).await.unwrap_err() }
    });
    join_all(lookups).await;
    assert!(started_at.elapsed() < 2 * connect_timeout, "{:?}", started_at.elapsed());

    let block_max = connect_timeout / 2;
    let options = ProducerOptions { block_max, ..options() };
    let producer = Producer::new(producer.shared.cluster.clone(), options);
    let started_at = Instant::now();
    producer.queue(ProducerRecord::new("new", "x")).await.unwrap_err();
    assert_eq!(started_at.elapsed(), block_max);
}

#[tokio::test(start_paused = true)]
async fn unacknowledged_record_fails_after_the_delivery_timeout() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions { delivery_timeout: Duration::from_millis(50), ..options() };
    let producer = producer(&broker, options).await;
    producer.send(numbered(0)).await.unwrap();
    broker.set_down(true);
    let error = producer.send(numbered(1)).await.unwrap_err();
    assert!(matches!(error, Error::DeliveryTimedOut { last: Some(_), .. }), "{error}");
    broker.set_down(false);
    assert_eq!(producer.send(numbered(2)).await.unwrap().offset, Some(Offset(1)));
}

#[tokio::test(start_paused = true)]
async fn next_epoch_fences_a_late_copy_of_a_failed_batch() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, options()).await;
    producer.send(numbered(0)).await.unwrap();
    broker.fail_produce([Fault::Reject(ErrorCode::MessageTooLarge)]);
    producer.send(numbered(1)).await.unwrap_err();
    producer.send(numbered(2)).await.unwrap();
    let [first, last] = broker.with_batches(&at(0), |batches| {
        [0, 1].map(|index| protocol::records::BatchHeader::parse(&batches[index]).unwrap())
    });
    assert_eq!((last.producer_id, last.producer_epoch.0), (first.producer_id, 1));
}

#[tokio::test(start_paused = true)]
async fn delivery_timeout_holds_with_an_unresponsive_broker() {
    let broker = FakeBroker::with_topic("orders", 1);
    let delivery_timeout = Duration::from_secs(3);
    let producer = producer(&broker, ProducerOptions { delivery_timeout, ..options() }).await;
    broker.ignore(Some(ApiKey::Produce));
    // The second record is queued while the first one's request is still in flight.
    for _ in 0..2 {
        let queued_at = Instant::now();
        let error = producer.send(numbered(0)).await.unwrap_err();
        assert!(matches!(error, Error::DeliveryTimedOut { .. }), "{error}");
        let waited = queued_at.elapsed();
        assert!(waited < delivery_timeout + Duration::from_millis(10), "{waited:?}");
    }
    producer.flush().await;
    broker.ignore(None);
    // The producer recovers once the request timeout has closed the connection.
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(producer.send(numbered(2)).await.unwrap().offset, Some(Offset(0)));
}

#[tokio::test(start_paused = true)]
async fn without_retries_the_first_error_is_final() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, ProducerOptions { retries: 0, ..options() }).await;
    broker.fail_produce([Fault::Reject(ErrorCode::NotEnoughReplicas)]);
    let error = producer.send(numbered(0)).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NotEnoughReplicas));
    producer.send(numbered(1)).await.unwrap();
    assert_eq!(broker.values(&at(0)), ["1"]);
}

#[tokio::test(start_paused = true)]
async fn replication_errors_refresh_the_leader_before_retrying() {
    use ErrorCode::{NotEnoughReplicas, NotEnoughReplicasAfterAppend, RequestTimedOut};
    for code in [NotEnoughReplicas, NotEnoughReplicasAfterAppend, RequestTimedOut] {
        let broker = FakeBroker::with_topic("orders", 1);
        let producer = producer(&broker, options()).await;
        producer.send(numbered(0)).await.unwrap();
        broker.set_leaderless(&at(0), true);
        broker.fail_produce([Fault::Reject(code)]);
        let sent = producer.queue(numbered(1)).await.unwrap();
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(broker.produce_requests(), 2, "{code:?}");
        broker.set_leaderless(&at(0), false);
        sent.delivery().await.unwrap();
        assert_eq!(broker.values(&at(0)), numbers(0..2));
    }
}

#[tokio::test(start_paused = true)]
async fn oversized_batches_are_split() {
    for idempotence in [true, false] {
        let broker = FakeBroker::with_topic("orders", 1);
        broker.limit_batches(300);
        let options = ProducerOptions { batch_bytes: 2000, idempotence, ..options() };
        let producer = producer(&broker, options).await;
        let mut sent = Vec::new();
        for number in 0..500 {
            sent.push(producer.queue(numbered(number)).await.unwrap());
        }
        for (number, sent) in (0..).zip(sent) {
            assert_eq!(sent.delivery().await.unwrap().offset, Some(Offset(number)));
        }
        assert_eq!(broker.values(&at(0)), numbers(0..500));
        // A single record cannot be split.
        let large = ProducerRecord::new("orders", vec![b'x'; 400]);
        let error = producer.send(large).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::MessageTooLarge));
        assert_eq!(producer.send(numbered(0)).await.unwrap().offset, Some(Offset(500)));
    }
}

#[derive(Debug)]
struct FixedPartitioner(i32);

impl Partitioner for FixedPartitioner {
    fn partition(&self, _: &PartitionContext<'_>) -> Option<PartitionIndex> {
        Some(PartitionIndex(self.0))
    }
}

#[tokio::test(start_paused = true)]
async fn partitioner_applies_only_without_an_explicit_partition() {
    let broker = FakeBroker::with_topic("orders", 3);
    let options_with = |partition| ProducerOptions {
        partitioner: Arc::new(FixedPartitioner(partition)),
        ..options()
    };
    let chosen = producer(&broker, options_with(2)).await;
    let record = ProducerRecord::new("orders", "value").with_key("21");
    let delivery = chosen.send(record.clone()).await.unwrap();
    assert_eq!(delivery.partition, PartitionIndex(2));
    let delivery = chosen.send(record.clone().with_partition(PartitionIndex(1))).await.unwrap();
    assert_eq!(delivery.partition, PartitionIndex(1));

    let error = producer(&broker, options_with(3)).await.send(record).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopicOrPartition));
}

#[tokio::test(start_paused = true)]
async fn many_partitions_share_requests() {
    let broker = FakeBroker::with_topic("orders", 1000);
    let producer = producer(&broker, options()).await;
    let mut sent = Vec::new();
    for number in 0..5000 {
        let record =
            numbered(number).with_partition(PartitionIndex(i32::try_from(number % 1000).unwrap()));
        sent.push(producer.queue(record).await.unwrap());
    }
    for (number, sent) in (0..).zip(sent) {
        assert_eq!(sent.delivery().await.unwrap().offset, Some(Offset(number / 1000)));
    }
    assert!(broker.produce_requests() < 50, "{}", broker.produce_requests());
}

#[tokio::test(start_paused = true)]
async fn dropping_the_producer_fails_pending_records() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions { linger: Duration::from_secs(60), ..options() };
    let producer = producer(&broker, options).await;
    let sent = producer.queue(numbered(0)).await.unwrap();
    drop(producer);
    assert!(matches!(sent.delivery().await, Err(Error::Closed)));
}

#[tokio::test(start_paused = true)]
async fn dropped_future_does_not_affect_others_in_its_batch() {
    let broker = FakeBroker::with_topic("orders", 1);
    let producer = producer(&broker, options()).await;
    let dropped = producer.queue(numbered(0)).await.unwrap();
    let mut waiting = Vec::new();
    for number in 1..4 {
        let sent = producer.queue(numbered(number)).await.unwrap();
        waiting.push(tokio::spawn(sent.delivery()));
    }
    let cancelled = producer.queue(numbered(4)).await.unwrap().delivery();
    assert!(timeout(Duration::ZERO, cancelled).await.is_err());
    drop(dropped);
    for (number, waiting) in (1..).zip(waiting) {
        assert_eq!(waiting.await.unwrap().unwrap().offset, Some(Offset(number)));
    }
    assert_eq!(broker.values(&at(0)), numbers(0..5));
}

#[tokio::test(start_paused = true)]
async fn buffer_space_is_released_without_awaiting_deliveries() {
    let broker = FakeBroker::with_topic("orders", 1);
    let options = ProducerOptions { buffer_bytes: 500, batch_bytes: 200, ..options() };
    let producer = producer(&broker, options).await;
    let mut unawaited = Vec::new();
    for number in 0..100 {
        unawaited.push(producer.queue(numbered(number)).await.unwrap());
    }
    producer.flush().await;
    assert_eq!(producer.shared.buffer_space.available_permits(), 500);
    for (number, sent) in (0..).zip(unawaited) {
        assert_eq!(sent.delivery().await.unwrap().offset, Some(Offset(number)));
    }
}

#[tokio::test(start_paused = true)]
async fn producer_is_usable_from_many_tasks() {
    let broker = FakeBroker::with_topic("orders", 4);
    let producer = Arc::new(producer(&broker, options()).await);
    let tasks: Vec<_> = (0..10)
        .map(|number| {
            let producer = producer.clone();
            tokio::spawn(async move {
                let record = ProducerRecord::new("orders", number.to_string());
                producer.send(record).await.unwrap()
            })
        })
        .collect();
    let deliveries = join_all(tasks).await;

    // Each task's record is stored once, where its delivery says.
    let logs = [0, 1, 2, 3].map(|partition| broker.values(&at(partition)));
    assert_eq!(logs.iter().map(Vec::len).sum::<usize>(), 10);
    for (number, delivery) in deliveries.into_iter().enumerate() {
        let delivery = delivery.unwrap();
        let log = &logs[usize::try_from(delivery.partition.0).unwrap()];
        let offset = usize::try_from(delivery.offset.unwrap().0).unwrap();
        assert_eq!(log[offset], number.to_string());
    }
}

#[tokio::test(start_paused = true)]
async fn size_limit_below_a_batch_header_is_an_invalid_option() {
    let broker = FakeBroker::with_topic("orders", 1);
    for (expected, options) in [
        ("request_bytes_max", ProducerOptions { request_bytes_max: 60, ..options() }),
        ("buffer_bytes", ProducerOptions { buffer_bytes: 0, ..options() }),
    ] {
        let error = producer(&broker, options).await.send(numbered(0)).await.unwrap_err();
        assert!(matches!(error, Error::InvalidOption { name, .. } if name == expected), "{error}");
    }
}
