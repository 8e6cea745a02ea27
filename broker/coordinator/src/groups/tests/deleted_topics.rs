//! Tests of the offsets of topics that are deleted, undeleted and purged.

use std::time::Duration;

use protocol::{
    ErrorCode, GroupId, Offset, ProducerId, TopicId,
    api::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
    group_record::CoordinatorRecord,
};

use crate::scenario::{GROUP, Scenario};

const PRODUCER: ProducerId = ProducerId(7);
const DAY: Duration = Duration::from_hours(24);

/// Commits for the first partition, after the wait that the caller owes.
fn commit(group: &mut Scenario, name: &str, topic_id: TopicId, offset: i64) {
    group.settle_offsets();
    let partition =
        OffsetCommitRequestPartition { committed_offset: Offset(offset), ..Default::default() };
    let topic =
        OffsetCommitRequestTopic { name: name.into(), topic_id, partitions: vec![partition] };
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    let request_id = group.send_commit_request(9, request);
    assert_eq!(group.commit_result(request_id), Some(ErrorCode::None));
}

fn add_pending(group: &mut Scenario, producer_id: ProducerId, name: &str, offset: i64) {
    group.settle_offsets();
    let partition =
        TxnOffsetCommitRequestPartition { committed_offset: Offset(offset), ..Default::default() };
    let topic = TxnOffsetCommitRequestTopic {
        name: name.into(),
        topic_id: group.topic_id(name),
        partitions: vec![partition],
    };
    let request = TxnOffsetCommitRequest {
        group_id: GROUP.into(),
        producer_id,
        topics: vec![topic],
        ..Default::default()
    };
    group.send_txn_commit(5, request);
}

/// A group with offset 5 in `orders`, and the id of that topic.
fn reading_orders() -> (Scenario, TopicId) {
    let mut group = Scenario::with_topics(&[("orders", 1), ("payments", 1)]);
    let orders = group.topic_id("orders");
    commit(&mut group, "orders", orders, 5);
    (group, orders)
}

fn position(group: &mut Scenario, name: &str) -> Option<i64> {
    group.settle_offsets();
    group.committed(name).map(|offset| offset.0)
}

#[test]
fn offsets_are_hidden_until_the_undelete_under_any_name() {
    for name in ["orders", "rescued"] {
        let (mut group, orders) = reading_orders();
        group.trash_topic("orders");
        group.advance_time(Duration::ZERO);
        assert_eq!(group.committed("orders"), None);
        assert!(group.groups.has_parked_offsets(&GROUP.into()));

        group.undelete_topic(orders, name);
        assert!(group.groups.awaits_returning_offsets(&GROUP.into()));
        assert_eq!(position(&mut group, name), Some(5));
        assert_eq!(group.offsets.committed.len(), 1, "the parked offset is removed");
    }
}

#[test]
fn each_topic_of_a_name_keeps_its_own_offset() {
    let (mut group, first) = reading_orders();
    group.trash_topic("orders");
    group.set_topic("orders", 1);
    let second = group.topic_id("orders");
    assert_eq!(position(&mut group, "orders"), None);
    commit(&mut group, "orders", second, 1);

    group.trash_topic("orders");
    group.undelete_topic(first, "orders");
    assert_eq!(position(&mut group, "orders"), Some(5));

    // The handler resolved the name before the replacement.
    commit(&mut group, "orders", second, 2);
    group.undelete_topic(second, "replaced");
    assert_eq!(position(&mut group, "orders"), Some(5));
    assert_eq!(position(&mut group, "replaced"), Some(2));
}

#[test]
fn new_coordinator_catches_up_with_topics_that_swapped_their_names() {
    let (mut group, orders) = reading_orders();
    let payments = group.topic_id("payments");
    commit(&mut group, "payments", payments, 9);

    group.cluster.trash("orders");
    group.cluster.trash("payments");
    group.cluster.undelete(orders, "payments");
    group.cluster.undelete(payments, "orders");
    group.fail_over();

    assert!(group.groups.awaits_returning_offsets(&GROUP.into()));
    assert_eq!(position(&mut group, "orders"), Some(9));
    assert_eq!(position(&mut group, "payments"), Some(5));
}

#[test]
fn parked_offsets_outlive_their_group_and_their_retention() {
    let (mut group, orders) = reading_orders();
    group.trash_topic("orders");
    group.advance_time(30 * DAY);
    assert!(matches!(group.log.last(), Some(CoordinatorRecord::GroupMetadata(_, None))));

    group.fail_over();
    group.undelete_topic(orders, "orders");
    group.advance_time(DAY);
    assert_eq!(group.committed("orders"), Some(Offset(5)));
}

#[test]
fn purge_removes_parked_offsets_even_if_the_coordinator_missed_it() {
    for is_missed in [false, true] {
        let (mut group, orders) = reading_orders();
        group.trash_topic("orders");
        group.advance_time(Duration::ZERO);

        group.cluster.purge(orders);
        if is_missed {
            group.fail_over();
            group.advance_time(group.config.offsets_retention_check_interval);
        } else {
            group.report_deleted_topic(orders);
            group.advance_time(Duration::ZERO);
        }
        assert!(group.offsets.committed.is_empty());
        assert!(!group.groups.has_parked_offsets(&GROUP.into()));
    }
}

#[test]
fn pending_offset_follows_its_transaction_wherever_the_marker_finds_it() {
    for (is_committed, expected) in [(true, 8), (false, 5)] {
        for ends_while_deleted in [true, false] {
            let (mut group, orders) = reading_orders();
            add_pending(&mut group, PRODUCER, "orders", 8);
            group.trash_topic("orders");
            group.set_topic("orders", 1);
            let successor = group.topic_id("orders");
            commit(&mut group, "orders", successor, 1);

            if ends_while_deleted {
                group.end_transaction(PRODUCER, is_committed);
            }
            group.undelete_topic(orders, "rescued");
            group.settle_offsets();
            group.end_transaction(PRODUCER, is_committed);

            assert_eq!(position(&mut group, "rescued"), Some(expected));
            assert_eq!(position(&mut group, "orders"), Some(1));
        }
    }
}

#[test]
fn pending_offsets_of_two_producers_keep_their_order() {
    let (mut group, orders) = reading_orders();
    add_pending(&mut group, ProducerId(9), "orders", 6);
    add_pending(&mut group, PRODUCER, "orders", 8);
    group.trash_topic("orders");
    group.settle_offsets();

    group.end_transaction(PRODUCER, true);
    group.end_transaction(ProducerId(9), true);
    group.undelete_topic(orders, "orders");
    assert_eq!(position(&mut group, "orders"), Some(8));
}

#[test]
fn move_that_a_failover_interrupts_at_any_step_loses_nothing() {
    for steps in 0..8 {
        let (mut group, orders) = reading_orders();
        add_pending(&mut group, PRODUCER, "orders", 8);
        group.trash_topic("orders");
        group.undelete_topic(orders, "rescued");
        (0..steps).for_each(|_| group.take_settling_step());

        group.fail_over();
        group.end_transaction(PRODUCER, true);
        assert_eq!(position(&mut group, "rescued"), Some(8), "after {steps} steps");
        assert_eq!(group.offsets.committed.len(), 1, "after {steps} steps");
    }
}

#[test]
fn undelete_in_the_middle_of_parking_holds_back_offset_fetch() {
    let (mut group, orders) = reading_orders();
    group.trash_topic("orders");
    group.take_settling_step();
    group.take_settling_step();

    group.undelete_topic(orders, "orders");
    assert!(group.groups.awaits_returning_offsets(&GROUP.into()));
    assert_eq!(position(&mut group, "orders"), Some(5));
    assert!(!group.groups.awaits_returning_offsets(&GROUP.into()));
}

#[test]
fn refused_move_is_retried() {
    let (mut group, _) = reading_orders();
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    group.trash_topic("orders");
    group.advance_time(Duration::from_secs(3));
    assert!(!group.groups.are_offsets_settled(&GROUP.into()));

    group.append_error = None;
    group.advance_time(Duration::from_secs(1));
    assert_eq!(group.committed("orders"), None);
}

#[test]
fn loaded_offset_without_a_topic_id_belongs_to_the_topic_of_that_time() {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    let orders = group.topic_id("orders");
    commit(&mut group, "orders", TopicId::ZERO, 5);
    group.fail_over();

    group.trash_topic("orders");
    group.set_topic("orders", 1);
    group.undelete_topic(orders, "rescued");
    assert_eq!(position(&mut group, "orders"), None);
    assert_eq!(position(&mut group, "rescued"), Some(5));
}

#[test]
fn deletion_without_the_trash_removes_only_that_topics_offsets() {
    let (mut group, _) = reading_orders();
    let payments = group.topic_id("payments");
    commit(&mut group, "payments", payments, 9);
    add_pending(&mut group, PRODUCER, "orders", 8);

    group.delete_topic("orders");
    group.set_topic("orders", 1);
    add_pending(&mut group, ProducerId(9), "orders", 1);
    group.end_transaction(PRODUCER, true);
    assert_eq!(position(&mut group, "orders"), None);

    group.end_transaction(ProducerId(9), true);
    assert_eq!(position(&mut group, "orders"), Some(1));
    assert_eq!(position(&mut group, "payments"), Some(9));
    assert!(!group.groups.has_parked_offsets(&GROUP.into()));
}

#[test]
fn offsets_of_a_topic_that_the_metadata_merely_lacks_stay() {
    let (mut group, _) = reading_orders();
    group.set_topic("orders", 0);
    group.advance_time(DAY);
    assert_eq!(position(&mut group, "orders"), Some(5));
}

#[test]
fn deletion_of_an_unread_topic_schedules_no_work() {
    let (mut group, _) = reading_orders();
    let deadline = group.groups.deadline();
    group.trash_topic("payments");
    assert_eq!(group.groups.deadline(), deadline);
}

#[test]
fn deleting_the_group_removes_its_parked_offsets() {
    let (mut group, orders) = reading_orders();
    group.trash_topic("orders");
    group.settle_offsets();

    let (request_id, ids) = (group.next_request_id(), vec![GroupId::from(GROUP)]);
    let effects = group.groups.delete_groups(request_id, ids, &group.offsets, group.now);
    group.apply(effects);
    group.undelete_topic(orders, "orders");
    assert_eq!(position(&mut group, "orders"), None);
}
