//! A member that loses heartbeat responses is not fenced.

use protocol::{ErrorCode, MemberEpoch};

use crate::scenario::{Consumer, Scenario};

/// Sends the member's heartbeat, and returns the state that the lost response would have given it.
fn lose_response(group: &mut Scenario, member: &Consumer) -> Consumer {
    let mut lost = member.clone();
    assert_eq!(group.consumer_heartbeat(&mut lost), ErrorCode::None);
    lost
}

/// Retries with a full request, as clients do after a disconnect.
fn retry(group: &mut Scenario, member: &mut Consumer) -> ErrorCode {
    let request_id = group.send_heartbeat(1, &member.full_request());
    let response = group.take_heartbeat_response(request_id).unwrap();
    member.apply_response(&response);
    response.error_code
}

/// KAFKA-19974.
#[test]
fn the_epoch_stays_between_two_revocations() {
    let mut group = Scenario::with_topics(&[("orders", 6)]);
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(Consumer::new);
    group.consumer_heartbeat(&mut a);
    group.consumer_heartbeat(&mut b);
    group.consumer_heartbeat(&mut a);
    assert_eq!(a.owned.len(), 3);
    group.consumer_heartbeat(&mut c);

    let lost = lose_response(&mut group, &a);
    assert_eq!((lost.epoch, lost.owned.len()), (MemberEpoch(1), 2));
    assert_eq!(retry(&mut group, &mut a), ErrorCode::None);
    assert_eq!((a.epoch, &a.owned), (lost.epoch, &lost.owned));
    group.reconcile(&mut [&mut a, &mut b, &mut c]);
    assert_eq!([a, b, c].map(|member| member.owned.len()), [2, 2, 2]);
}

#[test]
fn a_retry_gets_the_lost_response_however_often_the_target_changes() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let [mut a, mut b] = ["a", "b"].map(Consumer::new);
    group.consumer_heartbeat(&mut a);
    group.set_topic("orders", 5);
    let lost = lose_response(&mut group, &a);
    assert_eq!((lost.epoch, lost.owned.len()), (MemberEpoch(2), 5));

    group.set_topic("orders", 6);
    lose_response(&mut group, &a);
    group.consumer_heartbeat(&mut b);
    lose_response(&mut group, &a);
    group.fail_over();
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::None);
    assert_eq!((a.epoch, &a.owned), (lost.epoch, &lost.owned));
    group.reconcile(&mut [&mut a, &mut b]);
    assert_eq!((a.owned.len(), b.owned.len()), (3, 3));
}

#[test]
fn a_late_duplicate_from_the_previous_epoch_releases_no_partition() {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    let [mut a, mut b] = ["a", "b"].map(Consumer::new);
    group.consumer_heartbeat(&mut a);
    let duplicate = a.request();
    group.set_topic("orders", 4);
    group.consumer_heartbeat(&mut a);
    group.consumer_heartbeat(&mut b);
    group.send_heartbeat(1, &duplicate);
    group.consumer_heartbeat(&mut b);
    assert_eq!((a.owned.len(), b.owned.len()), (4, 0));
}
