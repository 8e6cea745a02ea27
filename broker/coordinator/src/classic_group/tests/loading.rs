//! Tests of classic groups across a coordinator failover.

use protocol::{ErrorCode, GenerationId};

use super::{SECOND, two_members};
use crate::scenario::Client;

#[test]
fn members_survive_a_coordinator_failover() {
    let (mut group, a, b) = two_members();
    group.advance_time(9 * SECOND);
    assert_eq!(group.fail_over(), 0);
    group.advance_time(9 * SECOND);
    assert_eq!(group.heartbeat(&a), ErrorCode::None, "loading restarts the session");
    assert_eq!(group.commit(&b, "orders", 1), ErrorCode::None);
    let request_id = group.sync(&b, &Default::default());
    assert_eq!(group.take_sync_response(request_id).unwrap().assignment, b.member_id.as_str());
}

#[test]
fn reset_sessions_extends_every_session() {
    let (mut group, a, b) = two_members();
    group.advance_time(9 * SECOND);
    group.groups.reset_sessions(group.now);
    group.advance_time(9 * SECOND);
    assert_eq!(group.heartbeat(&a), ErrorCode::None);
    group.advance_time(2 * SECOND);
    assert_eq!(group.heartbeat(&b), ErrorCode::UnknownMemberId, "the new session expired");
}

#[test]
fn generation_does_not_decrease_after_failover() {
    let (mut group, a, b) = two_members();
    group.leave(&a);
    group.leave(&b);
    group.fail_over();
    let mut c = Client::new("c");
    group.form_group(&mut [&mut c]);
    assert_eq!(c.generation_id, GenerationId(3));
}

#[test]
fn pending_requests_get_not_coordinator_on_failover() {
    let (mut group, a, b) = two_members();
    let join = group.join(&a);
    group.is_lagging = true;
    let commit = group.send_commit(&b, "orders", 7);
    assert_eq!(group.fail_over(), 2);
    assert_eq!(
        group.take_join_response(&mut a.clone(), join).error_code,
        ErrorCode::NotCoordinator
    );
    assert_eq!(group.commit_result(commit), Some(ErrorCode::NotCoordinator));
}

#[test]
fn lowered_max_size_rejects_the_last_members_to_rejoin() {
    let (mut group, mut a, mut b) = two_members();
    group.config.max_size = 1;
    group.fail_over();
    assert_eq!(
        group.heartbeat(&a),
        ErrorCode::RebalanceInProgress,
        "members can still commit before rejoining"
    );
    let (first, last) = (group.join(&a), group.join(&b));
    assert_eq!(group.take_join_response(&mut b, last).error_code, ErrorCode::GroupMaxSizeReached);
    assert_eq!(group.take_join_response(&mut a, first).members.len(), 1);
}
