use std::time::Duration;

use bytes::Bytes;
use client::Acks;
use protocol::{Offset, PartitionIndex, TopicName};

use super::*;
use crate::history::{Act, Care, Kind, Op, ProcessId};

const SAFE: Care = Care { acks: Acks::All, is_idempotent: true };
const AT_LEAST_ONCE: Care = Care { acks: Acks::All, is_idempotent: false };
const OF_ONE: Care = Care { acks: Acks::Leader, is_idempotent: false };

fn partition() -> TopicPartition {
    TopicPartition { topic: TopicName::from("orders"), partition: PartitionIndex(0) }
}

fn account() -> Account {
    let mut account = Account::default();
    account.read_to_the_end(&[partition()]);
    account
}

fn add(account: &mut Account, process: u32, begun: Act, done: Act) {
    for (kind, act) in [(Kind::Invoke, begun), (Kind::Ok, done)] {
        let at = Duration::from_millis(account.ops.len() as u64);
        account.ops.push(Op { process: ProcessId(process), at, kind, act });
    }
}

/// Adds a send that is acknowledged at `offset`.
fn send(account: &mut Account, value: &'static str, offset: i64, care: Care) {
    let act = |offset| Act::Send {
        partition: Some(partition()),
        value: Bytes::from_static(value.as_bytes()),
        offset,
        care,
    };
    add(account, 1, act(None), act(Some(Offset(offset))));
}

/// Adds a poll that returns these records.
fn poll(account: &mut Account, process: u32, records: &[(i64, &'static str)]) {
    let record = |(offset, value): &(i64, &'static str)| {
        (partition(), Offset(*offset), Bytes::from_static(value.as_bytes()))
    };
    let records = records.iter().map(record).collect();
    add(account, process, Act::Poll { records: Vec::new() }, Act::Poll { records });
}

fn judge(account: &Account) -> Vec<&'static str> {
    Testimony::hear(account).unwrap().anomalies()
}

#[test]
fn lost_acks_all_record_is_detected() {
    let mut account = account();
    send(&mut account, "a", 0, SAFE);
    send(&mut account, "b", 1, SAFE);
    poll(&mut account, 2, &[(1, "b")]);
    assert_eq!(judge(&account), ["lost-write", "unseen"]);
    let violation = Testimony::hear(&account).unwrap().violation().unwrap();
    assert_eq!((violation.property, violation.partition), ("lost-write", Some(partition())));
}

#[test]
fn lost_record_counts_only_if_the_log_was_read_to_its_end() {
    let mut account = Account::default();
    send(&mut account, "a", 0, SAFE);
    send(&mut account, "b", 1, SAFE);
    poll(&mut account, 2, &[(1, "b")]);
    assert!(judge(&account).is_empty());
}

#[test]
fn acks_1_counts_only_under_the_leader_guarantee() {
    for (pledge, expected) in
        [(Pledge::OfAll, false), (Pledge::OfTheLeader, true), (Pledge::Nothing, false)]
    {
        let mut account = account();
        account.pledge(&partition().topic, pledge);
        send(&mut account, "a", 0, OF_ONE);
        send(&mut account, "b", 0, SAFE);
        poll(&mut account, 2, &[(0, "b")]);
        assert_eq!(judge(&account).contains(&"inconsistent-offsets"), expected, "{pledge:?}");
    }
}

#[test]
fn consumed_record_must_survive_regardless_of_acks() {
    let mut account = account();
    send(&mut account, "a", 0, OF_ONE);
    poll(&mut account, 2, &[(0, "a")]);
    send(&mut account, "b", 0, SAFE);
    poll(&mut account, 3, &[(0, "b")]);
    assert_eq!(judge(&account), ["inconsistent-offsets", "nonlinearizable-log"]);
    account.pledge(&partition().topic, Pledge::Nothing);
    assert!(judge(&account).is_empty());
}

#[test]
fn only_a_non_idempotent_producer_may_write_duplicates() {
    let twice = |care| {
        let mut account = account();
        send(&mut account, "a", 0, care);
        poll(&mut account, 2, &[(0, "a"), (1, "a")]);
        judge(&account)
    };
    assert_eq!(twice(SAFE), ["duplicate"]);
    assert!(twice(AT_LEAST_ONCE).is_empty());
}

#[test]
fn phantom_read_is_detected_even_without_a_guarantee() {
    let mut account = account();
    account.pledge(&partition().topic, Pledge::Nothing);
    send(&mut account, "a", 0, SAFE);
    poll(&mut account, 2, &[(0, "x")]);
    assert_eq!(judge(&account), ["phantom-read"]);
}

#[test]
fn partition_of_a_record_is_inferred_from_later_operations() {
    let mut account = account();
    let value = Bytes::from_static(b"a");
    let act = |partition| Act::Send { partition, value: value.clone(), offset: None, care: SAFE };
    add(&mut account, 1, act(None), act(Some(partition())));
    poll(&mut account, 2, &[(0, "a")]);
    assert!(judge(&account).is_empty());
    account.ops.truncate(2);
    assert_eq!(judge(&account), ["unseen"]);
}

#[test]
fn empty_history_has_no_anomalies() {
    assert!(judge(&Account::default()).is_empty());
}
