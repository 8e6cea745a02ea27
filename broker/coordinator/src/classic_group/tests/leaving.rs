//! Tests of LeaveGroup.

use protocol::{ErrorCode, GenerationId, MemberId, group_record::CoordinatorRecord};

use super::two_members;
use crate::scenario::{Client, Scenario};

#[test]
fn leave_starts_a_rebalance_immediately() {
    let (mut group, mut a, b) = two_members();
    let left = group.leave(&b);
    assert_eq!(left.error_code, ErrorCode::None);
    assert_eq!(left.members[0].error_code, ErrorCode::None);
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
    let request_id = group.join(&a);
    assert_eq!(group.take_join_response(&mut a, request_id).members.len(), 1);
}

#[test]
fn batch_leave_returns_a_result_per_member() {
    let (mut group, a, b) = two_members();
    let unknown = Client { member_id: "nobody".into(), ..a.clone() };
    let left = group.leave_together(&[&a, &unknown, &b]);
    let results: Vec<_> =
        left.members.into_iter().map(|member| (member.member_id, member.error_code)).collect();
    assert_eq!(
        results,
        [
            (a.member_id, ErrorCode::None),
            (unknown.member_id, ErrorCode::UnknownMemberId),
            (b.member_id, ErrorCode::None),
        ]
    );
    let Some(CoordinatorRecord::GroupMetadata(_, Some(last))) = group.log.last() else {
        panic!("expected a GroupMetadata record")
    };
    assert!(last.members.is_empty());
}

#[test]
fn leave_completes_a_waiting_rebalance() {
    let (mut group, mut a, b) = two_members();
    let request_id = group.join(&a);
    assert_eq!(group.take_response(request_id), None);
    group.leave(&b);
    assert_eq!(group.take_join_response(&mut a, request_id).error_code, ErrorCode::None);
}

#[test]
fn last_leave_bumps_the_generation() {
    let (mut group, a, b) = two_members();
    group.leave(&a);
    group.leave(&b);
    let Some(CoordinatorRecord::GroupMetadata(_, Some(last))) = group.log.last() else {
        panic!("expected a GroupMetadata record")
    };
    assert_eq!((last.generation, last.members.len()), (GenerationId(2), 0));
    assert_eq!((last.leader.as_ref(), last.protocol.as_ref()), (None, None));
    assert_eq!(last.protocol_type, "consumer");
}

#[test]
fn unknown_member_cannot_leave() {
    let (mut group, a, _) = two_members();
    let unknown = Client { member_id: "nobody".into(), ..a.clone() };
    let left = group.leave(&unknown);
    assert_eq!(left.error_code, ErrorCode::None);
    assert_eq!(left.members[0].error_code, ErrorCode::UnknownMemberId);
    assert_eq!(group.heartbeat(&a), ErrorCode::None);

    let left = group.leave(&unknown.clone().with_version(2));
    assert_eq!(left.error_code, ErrorCode::UnknownMemberId, "version 2 has only a top-level error");
    assert!(left.members.is_empty());
    let left = Scenario::new().leave(&unknown);
    assert_eq!(left.members[0].error_code, ErrorCode::UnknownMemberId);
}

#[test]
fn admin_removes_a_static_member_by_instance_id() {
    let mut group = Scenario::new();
    let (mut a, mut b) = (Client::new("a"), Client::new("b").with_instance("left"));
    group.form_group(&mut [&mut a, &mut b]);
    let administrator = Client { member_id: MemberId::default(), ..b.clone() };
    assert_eq!(group.leave(&administrator).members[0].error_code, ErrorCode::None);
    assert_eq!(group.leave(&administrator).members[0].error_code, ErrorCode::UnknownMemberId);
    assert_eq!(group.heartbeat(&b), ErrorCode::UnknownMemberId);
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
}
