use std::time::Duration;

use bytes::Bytes;
use client::Acks;
use protocol::{Offset, PartitionIndex, TopicName};

use super::*;
use crate::history::{ClientAction, Kind, Op, ProcessId, ProducerMode};

const SAFE: ProducerMode = ProducerMode { acks: Acks::All, is_idempotent: true };
const AT_LEAST_ONCE: ProducerMode = ProducerMode { acks: Acks::All, is_idempotent: false };
const ACKS_ONE: ProducerMode = ProducerMode { acks: Acks::Leader, is_idempotent: false };

fn partition() -> TopicPartition {
    TopicPartition { topic: TopicName::from("orders"), partition: PartitionIndex(0) }
}

fn fully_read_log() -> HistoryLog {
    let mut log = HistoryLog::default();
    log.mark_read_to_end(&[partition()]);
    log
}

fn add(log: &mut HistoryLog, process: u32, invocation: ClientAction, completion: ClientAction) {
    for (kind, operation) in [(Kind::Invoke, invocation), (Kind::Ok, completion)] {
        let at = Duration::from_millis(log.ops.len() as u64);
        log.ops.push(Op { process: ProcessId(process), at, kind, action: operation });
    }
}

/// Adds a send that is acknowledged at `offset`.
fn send(log: &mut HistoryLog, value: &'static str, offset: i64, mode: ProducerMode) {
    let operation = |offset| ClientAction::Send {
        partition: Some(partition()),
        value: Bytes::from_static(value.as_bytes()),
        offset,
        mode,
    };
    add(log, 1, operation(None), operation(Some(Offset(offset))));
}

/// Adds a poll that returns these records.
fn poll(log: &mut HistoryLog, process: u32, records: &[(i64, &'static str)]) {
    let record = |(offset, value): &(i64, &'static str)| {
        (partition(), Offset(*offset), Bytes::from_static(value.as_bytes()))
    };
    let records = records.iter().map(record).collect();
    add(log, process, ClientAction::Poll { records: Vec::new() }, ClientAction::Poll { records });
}

fn anomalies(log: &HistoryLog) -> Vec<&'static str> {
    HistoryReport::check(log).unwrap().anomalies()
}

#[test]
fn lost_acks_all_record_is_detected() {
    let mut log = fully_read_log();
    send(&mut log, "a", 0, SAFE);
    send(&mut log, "b", 1, SAFE);
    poll(&mut log, 2, &[(1, "b")]);
    assert_eq!(anomalies(&log), ["lost-write", "unseen"]);
    let violation = HistoryReport::check(&log).unwrap().violation().unwrap();
    assert_eq!((violation.property, violation.partition), ("lost-write", Some(partition())));
}

#[test]
fn lost_record_counts_only_if_the_log_was_read_to_its_end() {
    let mut log = HistoryLog::default();
    send(&mut log, "a", 0, SAFE);
    send(&mut log, "b", 1, SAFE);
    poll(&mut log, 2, &[(1, "b")]);
    assert!(anomalies(&log).is_empty());
}

#[test]
fn acks_1_counts_only_under_the_leader_guarantee() {
    for (guarantee, expected) in [
        (DurabilityGuarantee::AcksAll, false),
        (DurabilityGuarantee::AcksLeader, true),
        (DurabilityGuarantee::Nothing, false),
    ] {
        let mut log = fully_read_log();
        log.set_guarantee(&partition().topic, guarantee);
        send(&mut log, "a", 0, ACKS_ONE);
        send(&mut log, "b", 0, SAFE);
        poll(&mut log, 2, &[(0, "b")]);
        assert_eq!(anomalies(&log).contains(&"inconsistent-offsets"), expected, "{guarantee:?}");
    }
}

#[test]
fn consumed_record_must_survive_regardless_of_acks() {
    let mut log = fully_read_log();
    send(&mut log, "a", 0, ACKS_ONE);
    poll(&mut log, 2, &[(0, "a")]);
    send(&mut log, "b", 0, SAFE);
    poll(&mut log, 3, &[(0, "b")]);
    assert_eq!(anomalies(&log), ["inconsistent-offsets", "nonlinearizable-log"]);
    log.set_guarantee(&partition().topic, DurabilityGuarantee::Nothing);
    assert!(anomalies(&log).is_empty());
}

#[test]
fn only_a_non_idempotent_producer_may_write_duplicates() {
    let twice = |mode| {
        let mut log = fully_read_log();
        send(&mut log, "a", 0, mode);
        poll(&mut log, 2, &[(0, "a"), (1, "a")]);
        anomalies(&log)
    };
    assert_eq!(twice(SAFE), ["duplicate"]);
    assert!(twice(AT_LEAST_ONCE).is_empty());
}

#[test]
fn phantom_read_is_detected_even_without_a_guarantee() {
    let mut log = fully_read_log();
    log.set_guarantee(&partition().topic, DurabilityGuarantee::Nothing);
    send(&mut log, "a", 0, SAFE);
    poll(&mut log, 2, &[(0, "x")]);
    assert_eq!(anomalies(&log), ["phantom-read"]);
}

#[test]
fn partition_of_a_record_is_inferred_from_later_operations() {
    let mut log = fully_read_log();
    let value = Bytes::from_static(b"a");
    let operation = |partition| ClientAction::Send {
        partition,
        value: value.clone(),
        offset: None,
        mode: SAFE,
    };
    add(&mut log, 1, operation(None), operation(Some(partition())));
    poll(&mut log, 2, &[(0, "a")]);
    assert!(anomalies(&log).is_empty());
    log.ops.truncate(2);
    assert_eq!(anomalies(&log), ["unseen"]);
}

#[test]
fn empty_history_has_no_anomalies() {
    assert!(anomalies(&HistoryLog::default()).is_empty());
}
