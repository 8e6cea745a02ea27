//! Tests of static membership in classic groups (KIP-345).

use protocol::{ErrorCode, GenerationId, MemberId, api::sync_group::SyncGroupRequestAssignment};

use super::SECOND;
use crate::scenario::{Client, Scenario, assignment, subscription};

/// A group whose leader is a static member.
fn led_by_static_member() -> (Scenario, Client, Client) {
    let mut group = Scenario::new();
    let (mut a, mut b) = (Client::new("a").with_instance("one"), Client::new("b"));
    group.form_group(&mut [&mut a, &mut b]);
    (group, a, b)
}

fn restarted(client: &Client) -> Client {
    Client { member_id: MemberId::default(), generation_id: GenerationId(-1), ..client.clone() }
}

#[test]
fn restart_fences_the_old_member_without_a_rebalance() {
    let (mut group, a, b) = led_by_static_member();
    let mut replacement = restarted(&a);
    let request_id = group.join(&replacement);
    let joined = group.take_join_response(&mut replacement, request_id);
    assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::None, GenerationId(1)));
    assert_ne!(replacement.member_id, a.member_id);
    assert_eq!(joined.leader, replacement.member_id);
    assert!(joined.skip_assignment, "the leader must keep the existing assignment");
    assert_eq!(joined.members.len(), 2);

    let request_id = group.sync(&replacement, &Default::default());
    assert_eq!(
        group.take_sync_response(request_id).unwrap().assignment,
        a.member_id.as_str(),
        "the assignment is unchanged"
    );
    assert_eq!(group.heartbeat(&b), ErrorCode::None);
    assert_eq!(group.heartbeat(&a), ErrorCode::FencedInstanceId);
    assert_eq!(group.commit(&a, "orders", 1), ErrorCode::FencedInstanceId);
    assert_eq!(group.commit(&replacement, "orders", 1), ErrorCode::None);
}

#[test]
fn restarted_leader_before_version_9_sees_the_old_leader_id() {
    let (mut group, a, _) = led_by_static_member();
    let mut replacement = restarted(&a).with_version(8);
    let request_id = group.join(&replacement);
    let joined = group.take_join_response(&mut replacement, request_id);
    assert_eq!(joined.leader, a.member_id);
    assert!(joined.members.is_empty() && !joined.skip_assignment);
}

#[test]
fn restart_with_another_protocol_starts_a_rebalance() {
    let mut group = Scenario::new();
    let mut a = Client::new("a").with_instance("one").with_protocols(&["range", "sticky"]);
    group.form_group(&mut [&mut a]);
    let mut replacement = restarted(&a).with_protocols(&["sticky", "range"]);
    let request_id = group.join(&replacement);
    let joined = group.take_join_response(&mut replacement, request_id);
    assert_eq!(joined.protocol_name.as_deref(), Some("sticky"));
    assert_eq!(joined.generation_id, GenerationId(2));
}

#[test]
fn restart_with_other_topics_starts_a_rebalance() {
    let (mut group, a, b) = led_by_static_member();
    let mut replacement = restarted(&a);
    replacement.protocols = vec![subscription("range", "payments")];
    let request_id = group.join(&replacement);
    assert_eq!(group.take_response(request_id), None);
    assert_eq!(group.heartbeat(&b), ErrorCode::RebalanceInProgress);
}

#[test]
fn restart_with_a_pending_revocation_starts_a_rebalance() {
    for (assigned, generation) in [(&[0, 1][..], 1), (&[0][..], 2)] {
        let mut group = Scenario::new();
        let mut a = Client::new("a").with_instance("one").owning(&[0, 1]);
        let request_id = group.join_with_member_id(&mut a);
        group.advance_time(6 * SECOND);
        let joined = group.take_join_response(&mut a, request_id);
        let assignment = assignment(assigned);
        let entry = SyncGroupRequestAssignment { member_id: joined.member_id, assignment };
        let request_id = group.sync_with(&a, vec![entry]);
        assert_eq!(group.take_sync_response(request_id).unwrap().error_code, ErrorCode::None);

        group.fail_over();
        let mut replacement = restarted(&a).owning(&[]);
        let request_id = group.join(&replacement);
        let joined = group.take_join_response(&mut replacement, request_id);
        assert_eq!(joined.generation_id, GenerationId(generation), "assigned {assigned:?}");
    }
}

#[test]
fn replacement_is_reverted_if_the_append_fails() {
    let (mut group, a, _) = led_by_static_member();
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    let mut replacement = restarted(&a);
    let request_id = group.join(&replacement);
    let joined = group.take_join_response(&mut replacement, request_id);
    assert_eq!(joined.error_code, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(group.heartbeat(&a), ErrorCode::None);
}

#[test]
fn pending_join_of_the_old_member_is_fenced() {
    let (mut group, a, mut b) = led_by_static_member();
    let old = group.join(&a);
    let mut replacement = restarted(&a);
    let new = group.join(&replacement);
    let fenced = group.take_join_response(&mut a.clone(), old);
    assert_eq!((fenced.error_code, fenced.member_id), (ErrorCode::FencedInstanceId, a.member_id));
    let request_id = group.join(&b);
    assert_eq!(group.take_join_response(&mut b, request_id).error_code, ErrorCode::None);
    assert_eq!(group.take_join_response(&mut replacement, new).members.len(), 2);
}

#[test]
fn rebalance_completes_an_uncommitted_static_rejoin() {
    let (mut group, a, mut b) = led_by_static_member();
    group.is_lagging = true;
    let mut replacement = restarted(&a);
    let restart = group.join(&replacement);
    assert_eq!(group.take_response(restart), None, "the new member id is not committed");
    b.protocols = vec![subscription("range", "payments")];
    let join = group.join(&b);
    assert_eq!(group.take_join_response(&mut replacement, restart).generation_id, GenerationId(2));
    assert_eq!(group.take_join_response(&mut b, join).generation_id, GenerationId(2));
    group.catch_up();
}

#[test]
fn rebalance_waits_for_a_static_member_until_its_session_expires() {
    let (mut group, a, b) = led_by_static_member();
    let mut joining = b.clone();
    joining.protocols = vec![subscription("range", "payments")];
    group.heartbeat(&a);
    group.leave(&b);
    let request_id = group.join_with_member_id(&mut Client::new("c"));
    group.advance_time(9 * SECOND);
    assert_eq!(group.take_response(request_id), None);
    group.advance_time(2 * SECOND);
    assert_eq!(group.take_join_response(&mut Client::new("c"), request_id).members.len(), 1);
}

#[test]
fn group_without_a_leader_candidate_does_not_busy_loop() {
    let mut group = Scenario::new();
    let mut a = Client::new("a").with_instance("one");
    let mut b = Client::new("b").with_instance("two");
    group.form_group(&mut [&mut a, &mut b]);
    let mut replacement = Client { rebalance_timeout_ms: 0, ..restarted(&a) };
    let request_id = group.join(&replacement);
    assert_eq!(group.take_join_response(&mut replacement, request_id).error_code, ErrorCode::None);
    group.leave(&b);
    let effects = group.groups.process_timeouts(&group.offsets, group.now);
    group.apply(effects);
    assert!(
        group.groups.deadline() > group.now.elapsed,
        "a deadline in the past would spin the coordinator"
    );
}
