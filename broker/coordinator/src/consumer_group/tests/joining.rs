//! Tests of joining, fencing and session expiry in consumer groups.

use protocol::{
    ErrorCode, GroupId, MemberEpoch, MemberId, Offset,
    api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
};

use super::SECOND;
use crate::scenario::{Client, Consumer, GROUP, Scenario};

#[test]
fn invalid_heartbeats_are_rejected() {
    let mut group = Scenario::with_topics(&[("orders", 2)]);
    let join = Consumer::new("a").full_request();
    let unknown = Some("sticky".to_owned());
    let cases: [(ConsumerGroupHeartbeatRequest, ErrorCode); 9] = [
        (
            ConsumerGroupHeartbeatRequest { member_id: " ".into(), ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { group_id: "".into(), ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { rebalance_timeout_ms: -1, ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { topic_partitions: None, ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { subscribed_topic_names: None, ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { member_epoch: MemberEpoch(-2), ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { member_epoch: MemberEpoch(-3), ..join.clone() },
            ErrorCode::InvalidRequest,
        ),
        (
            ConsumerGroupHeartbeatRequest { server_assignor: unknown, ..join.clone() },
            ErrorCode::UnsupportedAssignor,
        ),
        (
            ConsumerGroupHeartbeatRequest { member_epoch: MemberEpoch(1), ..join },
            ErrorCode::UnknownMemberId,
        ),
    ];
    for (request, expected) in cases {
        let request_id = group.send_heartbeat(1, &request);
        let response = group.take_heartbeat_response(request_id).unwrap();
        assert_eq!(response.error_code, expected, "{request:?}");
        assert!(response.error_message.is_some());
    }
    assert!(group.log.is_empty());
}

#[test]
fn version_0_member_gets_a_generated_id() {
    let mut group = Scenario::with_topics(&[("orders", 2)]);
    let mut a = Consumer::new("");
    let request_id = group.send_heartbeat(0, &a.full_request());
    a.apply_response(&group.take_heartbeat_response(request_id).unwrap());
    assert_eq!(
        (a.member_id.as_str().len(), a.epoch, a.partitions().len()),
        (22, MemberEpoch(1), 2)
    );
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::None);
}

#[test]
fn unchanged_assignment_is_sent_only_for_a_full_request() {
    let mut group = Scenario::with_topics(&[("orders", 2)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    let mut has_assignment = |request| {
        let request_id = group.send_heartbeat(1, &request);
        let response = group.take_heartbeat_response(request_id).unwrap();
        assert_eq!(response.heartbeat_interval_ms, 5000);
        response.assignment.is_some()
    };
    assert!(!has_assignment(a.request()));
    assert!(has_assignment(a.full_request()));
}

#[test]
fn repeated_join_resolves_to_the_same_member() {
    let mut group = Scenario::with_topics(&[("orders", 2)]);
    let mut a = Consumer::new("a");
    group.send_heartbeat(1, &a.full_request());
    let records = group.log.len();
    assert_eq!(
        group.consumer_heartbeat(&mut a),
        ErrorCode::None,
        "a retry after a lost response succeeds"
    );
    assert_eq!((a.epoch, a.partitions().as_slice()), (MemberEpoch(1), &[0, 1][..]));
    assert_eq!(group.log.len(), records);
}

#[test]
fn full_group_rejects_new_members() {
    let mut group = Scenario::with_topics(&[("orders", 2)]);
    group.config.consumer_max_size = 1;
    group.fail_over();
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::None);
    assert_eq!(group.consumer_heartbeat(&mut b), ErrorCode::GroupMaxSizeReached);
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::None);
}

#[test]
fn wrong_epoch_is_fenced_unless_a_response_was_lost() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    group.consumer_heartbeat(&mut a);
    group.reconcile(&mut [&mut a, &mut b]);
    let before = a.clone();
    group.leave_with_epoch(&b, -1);
    group.send_heartbeat(1, &a.request());
    assert_eq!(
        group.consumer_heartbeat(&mut a),
        ErrorCode::None,
        "the previous epoch is accepted after a lost response"
    );
    assert_eq!(a.epoch, MemberEpoch(before.epoch.0 + 1));

    let mut ahead = Consumer { epoch: MemberEpoch(9), ..a.clone() };
    assert_eq!(group.consumer_heartbeat(&mut ahead), ErrorCode::FencedMemberEpoch);
    let mut behind = Consumer { epoch: MemberEpoch(1), ..a.clone() };
    assert_eq!(group.consumer_heartbeat(&mut behind), ErrorCode::FencedMemberEpoch);
    assert_eq!(group.consumer_heartbeat(&mut behind), ErrorCode::None, "the fenced member rejoins");
}

#[test]
fn session_expires_after_a_coordinator_failover() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    let (mut a, mut b) = (Consumer::new("a"), Consumer::new("b"));
    group.reconcile(&mut [&mut a, &mut b]);
    group.advance_time(30 * SECOND);
    group.fail_over();
    group.advance_time(30 * SECOND);
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::None, "loading restarts the session");
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    group.advance_time(20 * SECOND);
    assert_eq!(
        group.consumer_heartbeat(&mut b),
        ErrorCode::None,
        "the removal could not be appended"
    );
    group.append_error = None;
    group.advance_time(44 * SECOND);
    assert_eq!(group.consumer_heartbeat(&mut b), ErrorCode::None);
    assert_eq!(group.consumer_heartbeat(&mut a), ErrorCode::UnknownMemberId);
    assert_eq!(b.partitions(), [0, 1, 2, 3]);
}

#[test]
fn group_is_not_created_if_the_append_fails() {
    let mut group = Scenario::with_topics(&[("orders", 4)]);
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(
        group.consumer_heartbeat(&mut Consumer::new("a")),
        ErrorCode::CoordinatorNotAvailable
    );
    let described = group.groups.describe_consumer_group(&GroupId::from(GROUP));
    assert_eq!(described.error_code, ErrorCode::GroupIdNotFound);
}

#[test]
fn offset_commit_and_fetch_check_the_member_epoch() {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    let mut a = Consumer::new("a");
    group.consumer_heartbeat(&mut a);
    let stale = Consumer { epoch: MemberEpoch(7), ..a.clone() };
    let unknown_member = Consumer { member_id: "nobody".into(), ..a.clone() };
    let non_member = Consumer { epoch: MemberEpoch(-1), ..unknown_member.clone() };
    assert_eq!(group.commit(&a.client(), "orders", 5), ErrorCode::None);
    assert_eq!(group.commit(&stale.client(), "orders", 6), ErrorCode::StaleMemberEpoch);
    assert_eq!(group.commit(&unknown_member.client(), "orders", 6), ErrorCode::UnknownMemberId);
    assert_eq!(group.commit(&non_member.client(), "orders", 6), ErrorCode::UnknownMemberId);
    assert_eq!(group.committed("orders"), Some(Offset(5)));

    let fetch = |member_id: Option<&MemberId>, epoch| {
        group.groups.check_offset_fetch(&GroupId::from(GROUP), member_id, epoch)
    };
    assert_eq!(fetch(Some(&a.member_id), a.epoch), Ok(()));
    assert_eq!(fetch(None, MemberEpoch(-1)), Ok(()));
    assert_eq!(fetch(Some(&a.member_id), stale.epoch), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(fetch(Some(&unknown_member.member_id), a.epoch), Err(ErrorCode::UnknownMemberId));
}

#[test]
fn empty_group_converts_to_the_other_type() {
    let mut group = Scenario::with_topics(&[("orders", 1)]);
    let (mut old, mut new) = (Client::new("old"), Consumer::new("new"));
    group.form_group(&mut [&mut old]);
    group.commit(&old, "orders", 5);
    assert_eq!(
        group.consumer_heartbeat(&mut new),
        ErrorCode::GroupIdNotFound,
        "an unparsable assignment prevents the upgrade"
    );
    group.leave(&old);
    assert_eq!(group.consumer_heartbeat(&mut new), ErrorCode::None);
    group.fail_over();

    group.leave_with_epoch(&new, -1);
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    group.join(&Client::new("old"));
    assert_eq!(group.state(), "Empty", "the failed append must leave the group unchanged");
    group.append_error = None;
    group.form_group(&mut [&mut Client::new("old")]);
    group.fail_over();
    assert_eq!(group.groups.describe_group(6, &GroupId::from(GROUP)).group_state, "Stable");
    assert_eq!(group.committed("orders"), Some(Offset(5)));
}
