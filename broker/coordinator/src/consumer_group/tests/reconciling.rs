//! Tests of the reconciliation of current and target assignments.

use protocol::{ErrorCode, GroupId, MemberEpoch};

use super::SECOND;
use crate::scenario::{Consumer, GROUP, Scenario};

#[test]
fn partition_is_reassigned_only_after_revocation() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    group.consumer_heartbeat(&mut a);
    assert_eq!((a.epoch, a.partitions().len()), (MemberEpoch(1), 4));
    group.consumer_heartbeat(&mut b);
    assert_eq!(
        (b.epoch, b.partitions().len()),
        (MemberEpoch(2), 0),
        "the first member owns every partition"
    );

    let mut before = a.clone();
    group.consumer_heartbeat(&mut a);
    assert_eq!(
        (a.epoch, a.partitions().len()),
        (MemberEpoch(1), 2),
        "the member must revoke two partitions"
    );
    group.consumer_heartbeat(&mut b);
    assert_eq!(b.partitions().len(), 0, "the revocation is not acknowledged yet");
    group.consumer_heartbeat(&mut before);
    group.consumer_heartbeat(&mut b);
    assert_eq!(b.partitions().len(), 0, "the member still reports all four partitions");
    group.consumer_heartbeat(&mut a);
    assert_eq!((a.epoch, a.partitions().len()), (MemberEpoch(2), 2));
    assert_eq!(group.state(), "Reconciling");
    group.consumer_heartbeat(&mut b);
    assert_eq!(b.partitions().len(), 2);
    assert!(a.owned.is_disjoint(&b.owned));
    assert_eq!(group.state(), "Stable");
}

#[test]
fn member_that_misses_the_revocation_timeout_is_removed() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    group.consumer_heartbeat(&mut a);
    group.consumer_heartbeat(&mut b);
    for _ in 0..59 {
        group.advance_time(SECOND);
        assert_eq!(
            group.consumer_heartbeat(&mut a.clone()),
            ErrorCode::None,
            "the member never acknowledges the revocation"
        );
        assert_eq!(group.consumer_heartbeat(&mut b), ErrorCode::None);
    }
    group.advance_time(2 * SECOND);
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::UnknownMemberId);
    group.consumer_heartbeat(&mut b);
    assert_eq!(b.partitions().len(), 4);
}

#[test]
fn failover_preserves_the_reconciliation_state() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    for _ in 0..4 {
        for member in [&mut a, &mut b] {
            assert_eq!(group.consumer_heartbeat(member), ErrorCode::None);
            let group_id = GroupId::from(GROUP);
            let before = group.groups.describe_consumer_group(&group_id);
            group.fail_over();
            assert_eq!(group.groups.describe_consumer_group(&group_id), before);
        }
    }
    assert_eq!((a.partitions().len(), b.partitions().len()), (2, 2));
}

#[test]
fn partitions_of_a_leaving_member_are_reassigned() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    group.reconcile(&mut [&mut a, &mut b]);
    assert_eq!(group.leave_with_epoch(&b, -1), ErrorCode::None);
    assert_eq!(group.state(), "Assigning");
    assert_eq!(group.leave_with_epoch(&b, -1), ErrorCode::UnknownMemberId);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.partitions(), [0, 1, 2, 3]);
    group.leave_with_epoch(&a, -1);
    assert_eq!(group.state(), "Empty");
}

#[test]
fn majority_selects_the_assignor() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let mut members = [
        Consumer::new("a"),
        Consumer::new("b").with_assignor("range"),
        Consumer::new("c").with_assignor("range"),
        Consumer::new("d").with_assignor("uniform"),
    ];
    let chosen = members.each_mut().map(|member| {
        group.consumer_heartbeat(member);
        group.groups.describe_consumer_group(&GroupId::from(GROUP)).assignor_name
    });
    assert_eq!(chosen, ["uniform", "range", "range", "range"]);
}

#[test]
fn a_change_of_the_preferred_assignor_bumps_the_group_epoch() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    let epochs = ["uniform", "range", "range"].map(|assignor| {
        let request_id = group.send_heartbeat(1, &a.clone().with_assignor(assignor).full_request());
        a.apply_response(&group.take_heartbeat_response(request_id).unwrap());
        a.epoch.0
    });
    assert_eq!(epochs, [1, 2, 2], "uniform is the default");
}

#[test]
fn an_unsubscribed_topic_joins_the_revocation_in_progress() {
    let mut group = Scenario::with_topics(&[("orders", 4), ("payments", 1)]);
    let mut a = Consumer::new("a").with_topics(&["orders", "payments"]);
    let mut b = Consumer::new("b");
    group.consumer_heartbeat(&mut a);
    group.consumer_heartbeat(&mut b);
    let mut revoking = a.clone();
    group.consumer_heartbeat(&mut revoking);
    assert!(revoking.owned.len() < a.owned.len());

    a = a.with_topics(&["orders"]);
    let request_id = group.send_heartbeat(1, &a.full_request());
    a.apply_response(&group.take_heartbeat_response(request_id).unwrap());
    assert_eq!((a.epoch, a.owned.len()), (MemberEpoch(1), revoking.owned.len() - 1));
    group.reconcile(&mut [&mut a, &mut b]);
}

#[test]
fn an_empty_group_has_the_target_assignment_of_its_epoch() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    group.leave_with_epoch(&a, -1);
    let described = group.groups.describe_consumer_group(&GroupId::from(GROUP));
    assert_eq!((described.group_epoch.0, described.assignment_epoch.0), (2, 2));
}
