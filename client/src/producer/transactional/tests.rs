//! Tests of the transactional producer against the fake broker: requests, versions and batches.

use std::time::Duration;

use protocol::{
    ApiKey::{self, AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, InitProducerId, Produce},
    ErrorCode, GroupId, Offset, PartitionIndex, TopicPartition,
    records::Batch,
};
use tokio::time::{sleep, timeout};

use super::*;
use crate::fake::{FakeBroker, Fault};

fn at() -> TopicPartition {
    TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) }
}

fn record(value: &'static str) -> ProducerRecord {
    ProducerRecord::new("orders", value)
}

async fn start(level: i16, options: TransactionOptions) -> (FakeBroker, TransactionalProducer) {
    let broker = FakeBroker::with_topic("orders", 1);
    broker.set_transaction_version(level);
    let producer = TransactionalProducer::init(broker.cluster().await, options).await.unwrap();
    assert_eq!(apis(&broker), [InitProducerId]);
    (broker, producer)
}

fn options() -> TransactionOptions {
    TransactionOptions::new("billing-1")
}

fn apis(broker: &FakeBroker) -> Vec<ApiKey> {
    broker.take_producer_requests().into_iter().map(|(api, _)| api).collect()
}

async fn commit_one(producer: &mut TransactionalProducer) {
    producer.begin().unwrap();
    let _delivery = producer.queue(record("committed")).await.unwrap();
    producer.commit().await.unwrap();
}

/// The epoch and base sequence of each batch in the log.
fn batches(broker: &FakeBroker) -> Vec<(i16, i32)> {
    let describe = |bytes| {
        let header = *Batch::decode(bytes, 1 << 20).unwrap().header();
        assert!(header.attributes.is_transactional());
        (header.producer_epoch.0, header.base_sequence.0)
    };
    let batches = broker.with_batches(&at(), |batches| batches);
    batches.iter().map(describe).collect()
}

#[tokio::test(start_paused = true)]
async fn request_versions_select_the_protocol() {
    use ApiKey::TxnOffsetCommit;
    use TransactionProtocol::{V1, V2};
    let v1 = [
        (AddPartitionsToTxn, 3),
        (Produce, 11),
        (AddOffsetsToTxn, 4),
        (TxnOffsetCommit, 4),
        (EndTxn, 4),
    ];
    let v2 = [(Produce, 13), (TxnOffsetCommit, 5), (EndTxn, 5)];
    for (level, protocol_max, expected, next_batch) in
        [(2, V2, &v2[..], (1, 0)), (2, V1, &v1[..], (0, 1)), (1, V2, &v1[..], (0, 1))]
    {
        let (broker, mut producer) =
            start(level, TransactionOptions { protocol_max, ..options() }).await;
        producer.begin().unwrap();
        producer.send(record("first")).await.unwrap();
        let offsets = Offsets::from([(at(), Offset(1).into())]);
        producer.send_offsets(GroupId::from("billing"), &offsets).await.unwrap();
        producer.commit().await.unwrap();
        assert_eq!(broker.take_producer_requests(), expected);
        commit_one(&mut producer).await;
        assert_eq!(batches(&broker), [(0, 0), next_batch]);
    }
}

#[tokio::test(start_paused = true)]
async fn broker_without_the_versions_gets_protocol_1() {
    let broker = FakeBroker::with_topic("orders", 1);
    broker.set_transaction_version(2);
    broker.limit_version(EndTxn, 4);
    let producer = TransactionalProducer::init(broker.cluster().await, options()).await.unwrap();
    assert_eq!(producer.protocol(), TransactionProtocol::V1);
}

#[tokio::test(start_paused = true)]
async fn upgrade_takes_effect_in_the_next_transaction() {
    let (broker, mut producer) = start(1, options()).await;
    broker.set_transaction_version(2);
    sleep(crate::ClusterOptions::default().metadata_age_max).await;
    commit_one(&mut producer).await;
    commit_one(&mut producer).await;
    let expected = [AddPartitionsToTxn, Produce, EndTxn, InitProducerId, Produce, EndTxn];
    assert_eq!(apis(&broker), expected);
    assert_eq!(batches(&broker), [(0, 0), (1, 0)]);
}

#[tokio::test(start_paused = true)]
async fn failed_record_fails_the_commit_and_the_next_epoch_restarts_sequences() {
    for level in [1, 2] {
        let (broker, mut producer) = start(level, options()).await;
        broker.fail_produce([Fault::None, Fault::Reject(ErrorCode::InvalidRecord)]);
        producer.begin().unwrap();
        producer.send(record("accepted")).await.unwrap();
        let _delivery = producer.queue(record("rejected")).await.unwrap();
        let Err(TransactionError::Abortable(error)) = producer.commit().await else { panic!() };
        assert_eq!(error.code(), Some(ErrorCode::InvalidRecord));
        assert!(!apis(&broker).contains(&EndTxn));
        producer.abort().await.unwrap();
        commit_one(&mut producer).await;
        assert_eq!(batches(&broker), [(0, 0), (1, 0)]);
    }
}

#[tokio::test(start_paused = true)]
async fn record_that_cannot_be_queued_fails_the_commit() {
    let (_broker, mut producer) = start(2, options()).await;
    producer.begin().unwrap();
    producer.queue(ProducerRecord::new("orders", vec![0; 2 << 20])).await.unwrap_err();
    let result = producer.commit().await;
    assert!(matches!(result, Err(TransactionError::Abortable(Error::RecordTooLarge { .. }))));
}

#[tokio::test(start_paused = true)]
async fn abort_discards_unsent_records() {
    let (broker, mut producer) = start(1, options()).await;
    producer.begin().unwrap();
    let unsent = producer.queue(record("unsent")).await.unwrap();
    producer.abort().await.unwrap();
    assert!(matches!(unsent.delivery().await, Err(Error::TransactionAborted)));
    assert_eq!(apis(&broker), []);
    commit_one(&mut producer).await;
    assert_eq!(broker.values(&at()), ["committed"]);
}

#[tokio::test(start_paused = true)]
async fn concurrent_transactions_and_coordinator_moves_are_retried() {
    use ErrorCode::{ConcurrentTransactions, NotCoordinator};
    let (broker, mut producer) = start(1, options()).await;
    broker.fail_transaction_requests([
        (AddPartitionsToTxn, ConcurrentTransactions),
        (EndTxn, NotCoordinator),
        (EndTxn, ConcurrentTransactions),
    ]);
    broker.fail_produce([Fault::Reject(ConcurrentTransactions)]);
    commit_one(&mut producer).await;
    let expected =
        [AddPartitionsToTxn, AddPartitionsToTxn, Produce, Produce, EndTxn, EndTxn, EndTxn];
    assert_eq!(apis(&broker), expected);
}

#[tokio::test(start_paused = true)]
async fn dropped_or_timed_out_commit_is_resumed_by_the_next() {
    let (broker, mut producer) = start(2, options()).await;
    producer.begin().unwrap();
    producer.send(record("first")).await.unwrap();
    broker.ignore(Some(EndTxn));
    timeout(Duration::from_millis(10), producer.commit()).await.unwrap_err();
    assert!(matches!(producer.abort().await, Err(TransactionError::InvalidState { .. })));
    assert!(matches!(producer.commit().await, Err(TransactionError::OutcomeUnknown(_))));
    broker.ignore(None);
    producer.commit().await.unwrap();
    commit_one(&mut producer).await;
}

#[tokio::test(start_paused = true)]
async fn invalid_options_are_refused_without_a_request() {
    let broker = FakeBroker::with_topic("orders", 1);
    let result = TransactionalProducer::init(broker.cluster().await, TransactionOptions::new(""));
    assert!(matches!(result.await, Err(Error::InvalidOption { name: "transactional_id", .. })));
    assert_eq!(apis(&broker), []);
}
