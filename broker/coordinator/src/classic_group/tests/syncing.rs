//! Tests of SyncGroup.

use protocol::{ErrorCode, GenerationId};

use super::{SECOND, stay_alive, two_members};
use crate::scenario::{Client, Scenario};

/// Rejoins both members into a new generation, and returns the leader's JoinGroup response.
fn rejoin_both(
    group: &mut Scenario,
    a: &mut Client,
    b: &mut Client,
) -> protocol::api::join_group::JoinGroupResponse {
    let request_ids = [group.join(a), group.join(b)];
    let joined = group.take_join_response(a, request_ids[0]);
    assert_eq!(group.take_join_response(b, request_ids[1]).error_code, ErrorCode::None);
    joined
}

#[test]
fn assignment_is_sent_only_once_committed() {
    let (mut group, mut a, mut b) = two_members();
    let joined = rejoin_both(&mut group, &mut a, &mut b);
    let follower = group.sync(&b, &Default::default());
    assert_eq!(group.take_sync_response(follower), None, "the leader has not synced");
    group.is_lagging = true;
    let leader = group.sync(&a, &joined);
    assert_eq!(group.take_sync_response(follower), None, "the assignment is not committed");
    group.catch_up();
    assert_eq!(group.take_sync_response(follower).unwrap().assignment, b.member_id.as_str());
    assert_eq!(group.take_sync_response(leader).unwrap().assignment, a.member_id.as_str());
}

#[test]
fn second_assignment_in_a_generation_is_ignored() {
    let (mut group, mut a, mut b) = two_members();
    let joined = rejoin_both(&mut group, &mut a, &mut b);
    group.is_lagging = true;
    let first = group.sync(&a, &joined);
    let second = group.sync(&a, &Default::default());
    assert_eq!(group.take_sync_response(first).unwrap().error_code, ErrorCode::RebalanceInProgress);
    group.catch_up();
    assert_eq!(group.take_sync_response(second).unwrap().assignment, a.member_id.as_str());
}

#[test]
fn failed_assignment_append_starts_a_rebalance() {
    let (mut group, mut a, mut b) = two_members();
    let joined = rejoin_both(&mut group, &mut a, &mut b);
    let follower = group.sync(&b, &Default::default());
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    let leader = group.sync(&a, &joined);
    for request_id in [leader, follower] {
        let synced = group.take_sync_response(request_id).unwrap();
        assert_eq!(synced.error_code, ErrorCode::CoordinatorNotAvailable);
        assert!(synced.assignment.is_empty());
    }
    assert_eq!(group.heartbeat(&b), ErrorCode::RebalanceInProgress);
}

#[test]
fn assignment_commit_timeout_starts_a_rebalance() {
    let (mut group, mut a, mut b) = two_members();
    let joined = rejoin_both(&mut group, &mut a, &mut b);
    group.is_lagging = true;
    let leader = group.sync(&a, &joined);
    group.time_out();
    assert_eq!(
        group.take_sync_response(leader).unwrap().error_code,
        ErrorCode::CoordinatorNotAvailable
    );
    group.catch_up();
    assert_eq!(group.heartbeat(&b), ErrorCode::RebalanceInProgress);
}

#[test]
fn new_member_discards_an_uncommitted_assignment() {
    let (mut group, mut a, mut b) = two_members();
    let joined = rejoin_both(&mut group, &mut a, &mut b);
    group.is_lagging = true;
    let leader = group.sync(&a, &joined);
    group.join_with_member_id(&mut Client::new("c"));
    assert_eq!(
        group.take_sync_response(leader).unwrap().error_code,
        ErrorCode::RebalanceInProgress
    );
    group.catch_up();
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
}

#[test]
fn member_that_never_syncs_is_removed() {
    let (mut group, mut a, mut b) = two_members();
    let joined = rejoin_both(&mut group, &mut a, &mut b);
    let request_id = group.sync(&a, &joined);
    assert_eq!(group.take_sync_response(request_id).unwrap().error_code, ErrorCode::None);
    stay_alive(&mut group, &[&a, &b], 59 * SECOND);
    assert_eq!(group.heartbeat(&a), ErrorCode::None);
    stay_alive(&mut group, &[&a, &b], 2 * SECOND);
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
    assert_eq!(group.heartbeat(&b), ErrorCode::UnknownMemberId);
}

#[test]
fn sync_with_stale_generation_or_unknown_member_is_rejected() {
    let (mut group, a, _) = two_members();
    let mut error = |client: &Client| {
        let request_id = group.sync(client, &Default::default());
        group.take_sync_response(request_id).unwrap().error_code
    };
    let stale = Client { generation_id: GenerationId(0), ..a.clone() };
    let unknown = Client { member_id: "nobody".into(), ..a.clone() };
    assert_eq!(error(&stale), ErrorCode::IllegalGeneration);
    assert_eq!(error(&unknown), ErrorCode::UnknownMemberId);
    assert_eq!(error(&a), ErrorCode::None);
}
