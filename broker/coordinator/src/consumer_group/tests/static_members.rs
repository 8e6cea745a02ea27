//! Tests of static membership in consumer groups.

use protocol::ErrorCode;

use super::SECOND;
use crate::scenario::{Client, Consumer, Scenario};

fn with_static_member() -> (Scenario, Consumer, Consumer) {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a").with_instance("one"), Consumer::new("b"));
    group.reconcile(&mut [&mut a, &mut b]);
    (group, a, b)
}

#[test]
fn restart_keeps_the_assignment_without_a_rebalance() {
    let (mut group, a, mut b) = with_static_member();
    let (a_owned, b_before) = (a.owned.clone(), b.clone());
    let mut replacement = Consumer::new("twin").with_instance("one");
    assert_eq!(
        group.consumer_heartbeat(&mut replacement),
        ErrorCode::UnreleasedInstanceId,
        "the old member has not left"
    );
    assert_eq!(group.leave_with_epoch(&a, -2), ErrorCode::None);
    group.consumer_heartbeat(&mut b);
    assert_eq!(
        (&b.owned, b.epoch),
        (&b_before.owned, b_before.epoch),
        "the partitions stay reserved"
    );
    assert_eq!(group.consumer_heartbeat(&mut replacement), ErrorCode::None);
    assert_eq!((&replacement.owned, replacement.epoch), (&a_owned, b.epoch));
    group.fail_over();
    assert_eq!(group.consumer_heartbeat(&mut replacement), ErrorCode::None);
    assert_eq!(group.consumer_heartbeat(&mut a.clone()), ErrorCode::FencedInstanceId);
    assert_eq!(group.leave_with_epoch(&a, -1), ErrorCode::FencedInstanceId);
    assert_eq!(group.commit(&a.client(), "orders", 1), ErrorCode::UnknownMemberId);
    assert_eq!(group.state(), "Stable");
}

#[test]
fn admin_removes_a_static_member_without_its_epoch() {
    let (mut group, a, mut b) = with_static_member();
    // Kafka's tools send LeaveGroup with only the instance id.
    let one = a.client().with_instance("one").with_version(5);
    let one = Client { member_id: "".into(), ..one };
    assert_eq!(group.leave(&one).members[0].error_code, ErrorCode::None);
    group.reconcile(&mut [&mut b]);
    assert_eq!(b.partitions().len(), 4);
    assert_eq!(group.leave(&b.client().with_version(5)).members[0].error_code, ErrorCode::None);
    assert_eq!(group.state(), "Empty");
}

#[test]
fn partitions_stay_reserved_until_the_session_expires() {
    let (mut group, a, mut b) = with_static_member();
    group.leave_with_epoch(&a, -2);
    for _ in 0..45 {
        assert_eq!(b.partitions().len(), 2);
        group.advance_time(SECOND);
        group.consumer_heartbeat(&mut b);
    }
    assert_eq!(b.partitions().len(), 4);
}

#[test]
fn static_member_can_rejoin_with_the_same_member_id() {
    let (mut group, a, _) = with_static_member();
    group.leave_with_epoch(&a, -2);
    let mut again = Consumer::new("a").with_instance("one");
    assert_eq!(group.consumer_heartbeat(&mut again), ErrorCode::None);
    assert_eq!((&again.owned, again.epoch), (&a.owned, a.epoch));
    let mut wrong_instance = Consumer { instance: Some("two".into()), ..a };
    assert_eq!(group.consumer_heartbeat(&mut wrong_instance), ErrorCode::UnknownMemberId);
}

#[test]
fn a_static_member_restarts_in_a_full_group() {
    let (mut group, a, _) = with_static_member();
    group.config.consumer_max_size = 2;
    group.fail_over();
    group.leave_with_epoch(&a, -2);
    assert_eq!(
        group.consumer_heartbeat(&mut Consumer::new("next").with_instance("one")),
        ErrorCode::None
    );

    let request_id =
        group.send_heartbeat(1, &Consumer::new("c").with_instance("two").full_request());
    let refused = group.take_heartbeat_response(request_id).unwrap();
    assert_eq!(refused.error_code, ErrorCode::GroupMaxSizeReached);
    assert!(refused.error_message.unwrap().contains("group.consumer.max.size is 2"));
}

#[test]
fn a_member_named_twice_in_leave_group_succeeds_twice() {
    let (mut group, _, b) = with_static_member();
    let client = b.client().with_version(5);
    let members = group.leave_together(&[&client, &client]).members;
    assert_eq!((members[0].error_code, members[1].error_code), (ErrorCode::None, ErrorCode::None));
}
