//! Tests of the transaction checks, on scripted committed logs.

use bytes::Bytes;
use protocol::{
    PartitionIndex, Timestamp, Versioned,
    api::fetch::{AbortedTransaction, PartitionData},
    records::{BatchBuilder, BatchHeader, BatchOptions, ControlRecord, EndTransactionMarker},
    transaction_record::{PartitionsSchema, TransactionLogKey},
};

use super::*;
use crate::property::READ_COMMITTED;

const PRODUCER: ProducerId = ProducerId(7);
const COMPLETE_COMMIT: i8 = 4;
const COMPLETE_ABORT: i8 = 5;

/// One producer, whose transactions include `orders-0`.
#[derive(Default)]
struct Script {
    transactions: Transactions,
    logs: BTreeMap<TopicPartition, Vec<Bytes>>,
    violated: Option<&'static str>,
}

fn partition(topic: &str) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
}

impl Script {
    fn state(&mut self, status: i8, epoch: i16) -> &mut Self {
        let orders =
            PartitionsSchema { topic: "orders".into(), partition_ids: vec![PartitionIndex(0)] };
        let key = TransactionLogKey { transactional_id: "app".into() }.to_bytes(0);
        let value = TransactionLogValue {
            producer_id: PRODUCER,
            producer_epoch: ProducerEpoch(epoch),
            transaction_status: status,
            transaction_partitions: Some(vec![orders]),
            ..TransactionLogValue::default()
        };
        self.commit(STATE_TOPIC, |base_offset| {
            let mut builder = BatchBuilder::new();
            builder.append(Timestamp(1), Some(&key), Some(&value.to_bytes(1)), &[]);
            builder.finish(&BatchOptions { base_offset, ..BatchOptions::default() })
        })
    }

    fn write(&mut self, topic: &str, epoch: i16) -> &mut Self {
        self.commit(topic, |base_offset| {
            let mut builder = BatchBuilder::new();
            builder.append(Timestamp(1), None, Some(b"v"), &[]);
            builder.finish(&transactional(base_offset, epoch))
        })
    }

    fn marker(&mut self, committed: bool) -> &mut Self {
        let marker =
            ControlRecord::EndTransaction(EndTransactionMarker { committed, coordinator_epoch: 0 });
        self.commit("orders", |base| marker.to_batch(Timestamp(1), transactional(base, 0)))
    }

    fn commit(&mut self, topic: &str, batch: impl FnOnce(Offset) -> Bytes) -> &mut Self {
        let at = partition(topic);
        let log = self.logs.entry(at.clone()).or_default();
        let batch = batch(Offset(log.len().try_into().unwrap()));
        self.transactions.contents.decode(&at, &batch, Duration::ZERO);
        let info = BatchInfo::from(&BatchHeader::parse(&batch).unwrap());
        let result = self.transactions.commit(&at, &info, &mut Coverage::default());
        self.violated = self.violated.or_else(|| result.err().map(|finding| finding.property));
        log.push(batch);
        self
    }

    /// An aborted transaction at offset 0, a committed one at 2 and an open one at 4.
    fn with_three_transactions() -> Self {
        let mut script = Self::default();
        script.state(ONGOING, 0).write("orders", 0).state(PREPARE_ABORT, 0).marker(false);
        script.state(COMPLETE_ABORT, 0).state(ONGOING, 0).write("orders", 0);
        script.state(PREPARE_COMMIT, 0).marker(true).state(COMPLETE_COMMIT, 0);
        script.state(ONGOING, 0).write("orders", 0);
        script
    }

    fn is_valid_fetch(&self, offsets: &[usize], last_stable_offset: i64, aborted: &[i64]) -> bool {
        let at = partition("orders");
        let records = offsets.iter().flat_map(|offset| self.logs[&at][*offset].to_vec());
        let entry = |first: &i64| AbortedTransaction {
            producer_id: PRODUCER,
            first_offset: Offset(*first),
        };
        let response = PartitionData {
            last_stable_offset: Offset(last_stable_offset),
            aborted_transactions: Some(aborted.iter().map(entry).collect()),
            records: Some(records.collect()),
            ..PartitionData::default()
        };
        let stable_end = self.transactions.first_unstable_offset(&at).unwrap();
        let result = self.transactions.check_fetch(&at, stable_end, &response);
        result.inspect_err(|finding| assert_eq!(finding.property, READ_COMMITTED)).is_ok()
    }
}

fn transactional(base_offset: Offset, epoch: i16) -> BatchOptions {
    BatchOptions {
        base_offset,
        producer_id: PRODUCER,
        producer_epoch: ProducerEpoch(epoch),
        transactional: true,
        ..BatchOptions::default()
    }
}

#[test]
fn transactions_end_with_their_markers() {
    let mut script = Script::with_three_transactions();
    let unfinished = script.transactions.check_all_ended().unwrap_err();
    assert_eq!(unfinished.property, TRANSACTIONS_COMPLETE);
    script.state(PREPARE_ABORT, 1).write("orders", 0).marker(false).marker(false);
    script.state(COMPLETE_ABORT, 1);
    assert_eq!((script.violated, script.transactions.check_all_ended()), (None, Ok(())));
}

#[test]
fn write_outside_the_ongoing_transaction_is_detected() {
    for (status, topic, epoch) in
        [(COMPLETE_ABORT, "orders", 1), (ONGOING, "other", 1), (ONGOING, "orders", 0)]
    {
        let violated = Script::default().state(status, 1).write(topic, epoch).violated;
        assert_eq!(violated, Some(WRITE_IN_TRANSACTION), "{status} {topic} {epoch}");
    }
}

#[test]
fn marker_without_the_committed_outcome_is_detected() {
    for status in [ONGOING, PREPARE_ABORT] {
        let violated = Script::with_three_transactions().state(status, 0).marker(true).violated;
        assert_eq!(violated, Some(MARKERS_MATCH_DECISION), "{status}");
    }
}

#[test]
fn leaving_a_decision_before_its_marker_is_detected() {
    for status in [ONGOING, PREPARE_ABORT, COMPLETE_COMMIT] {
        let mut script = Script::with_three_transactions();
        script.state(PREPARE_COMMIT, 0).state(status, 0);
        assert_eq!(script.violated, Some(MARKERS_MATCH_DECISION), "{status}");
    }
}

#[test]
fn fetch_must_hide_exactly_the_aborted_and_open_records() {
    let script = Script::with_three_transactions();
    assert!(script.is_valid_fetch(&[0, 1, 2, 3], 4, &[0]));
    assert!(!script.is_valid_fetch(&[0], 4, &[]), "the aborted list is incomplete");
    assert!(!script.is_valid_fetch(&[0, 2, 3], 4, &[0]), "the abort marker is gone");
    assert!(!script.is_valid_fetch(&[], 5, &[]), "the last stable offset is too high");
    assert!(!script.is_valid_fetch(&[4], 4, &[]), "the record is not stable");
}
