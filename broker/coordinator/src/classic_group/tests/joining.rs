//! Tests of JoinGroup and the join phase of a rebalance.

use protocol::{
    ErrorCode, GenerationId, GroupId, MemberId, Uuid,
    api::join_group::{JoinGroupRequest, JoinGroupResponse},
};

use super::{SECOND, stay_alive, two_members};
use crate::{
    ClientContext, GroupConfig, RequestId, Response,
    scenario::{Client, GROUP, Scenario, subscription},
};

fn error(group: &mut Scenario, client: &Client) -> ErrorCode {
    let request_id = group.join(client);
    group.take_join_response(&mut client.clone(), request_id).error_code
}

#[test]
fn new_member_must_rejoin_with_its_assigned_id() {
    let mut group = Scenario::new();
    let mut a = Client::new("a");
    let request_id = group.join(&a);
    let response = group.take_join_response(&mut a, request_id);
    assert_eq!(response.error_code, ErrorCode::MemberIdRequired);
    assert!(response.member_id.as_str().starts_with("a-"));

    a.member_id = response.member_id;
    let request_id = group.join(&a);
    assert_eq!(group.take_response(request_id), None, "the initial rebalance delay is running");
    group.advance_time(3 * SECOND);
    let joined = group.take_join_response(&mut a, request_id);
    assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::None, GenerationId(1)));
    assert_eq!(joined.leader, joined.member_id);
    assert_eq!(joined.protocol_name.as_deref(), Some("range"));
}

#[test]
fn member_id_is_not_required_before_version_4() {
    let mut group = Scenario::new();
    let mut a = Client::new("a").with_version(3);
    let request_id = group.join(&a);
    group.advance_time(3 * SECOND);
    assert_eq!(group.take_join_response(&mut a, request_id).error_code, ErrorCode::None);
}

#[test]
fn initial_delay_is_extended_up_to_the_rebalance_timeout() {
    let mut group = Scenario::new();
    let mut clients: Vec<Client> = (0..40).map(|i| Client::new(&format!("c{i}"))).collect();
    let mut request_ids = Vec::new();
    for client in &mut clients {
        request_ids.push(group.join_with_member_id(client));
        assert_eq!(group.take_response(request_ids[0]), None);
        group.advance_time(SECOND + SECOND / 2);
        if request_ids.len() == 39 {
            break;
        }
    }
    group.advance_time(2 * SECOND);
    let joined = group.take_join_response(&mut clients[0], request_ids[0]);
    assert_eq!(joined.members.len(), 39, "the join completes at the 60 s rebalance timeout");
}

#[test]
fn initial_delay_counts_from_the_last_join() {
    let mut group = Scenario::new();
    let (mut a, mut b) = (Client::new("a"), Client::new("b"));
    let first = group.join_with_member_id(&mut a);
    group.advance_time(2 * SECOND);
    group.join_with_member_id(&mut b);
    group.advance_time(3 * SECOND - SECOND / 100);
    assert_eq!(group.take_response(first), None);
    group.advance_time(SECOND / 100);
    assert_eq!(group.take_join_response(&mut a, first).members.len(), 2);
}

#[test]
fn only_the_leader_receives_the_member_list() {
    let mut group = Scenario::new();
    let (mut a, mut b) = (Client::new("a"), Client::new("b"));
    let request_ids = [group.join_with_member_id(&mut a), group.join_with_member_id(&mut b)];
    group.advance_time(6 * SECOND);
    let joined = [
        group.take_join_response(&mut a, request_ids[0]),
        group.take_join_response(&mut b, request_ids[1]),
    ];
    assert_eq!(joined.each_ref().map(|joined| joined.members.len()), [2, 0]);
    assert_eq!(joined.each_ref().map(|joined| &joined.leader), [&a.member_id, &a.member_id]);
    assert_eq!(joined[0].members[0].metadata, subscription("range", "orders").metadata);
}

#[test]
fn unknown_member_and_inconsistent_protocols_are_rejected() {
    let (mut group, a, _) = two_members();
    let unknown = Client { member_id: "nobody".into(), ..a };
    assert_eq!(error(&mut group, &unknown), ErrorCode::UnknownMemberId);
    let incompatible = Client::new("c").with_protocols(&["sticky"]);
    assert_eq!(error(&mut group, &incompatible), ErrorCode::InconsistentGroupProtocol);
    let no_protocols = Client::new("c").with_protocols(&[]);
    assert_eq!(error(&mut group, &no_protocols), ErrorCode::InconsistentGroupProtocol);
    let too_many_protocols = Client::new("c").with_protocols(&["range"; 101]);
    assert_eq!(error(&mut group, &too_many_protocols), ErrorCode::InconsistentGroupProtocol);
    assert_eq!(error(&mut Scenario::new(), &unknown), ErrorCode::UnknownMemberId);
}

#[test]
fn invalid_join_requests_are_rejected() {
    let join_error_code = |group_id: &str, session_timeout_ms, protocol_type: &str| {
        let mut group = Scenario::new();
        let context = ClientContext {
            api_version: 9,
            client_id: "a".to_owned(),
            client_host: String::new(),
            random: Uuid::ZERO,
            topic_access: None,
        };
        let request = JoinGroupRequest {
            group_id: GroupId::from(group_id),
            session_timeout_ms,
            protocol_type: protocol_type.to_owned(),
            protocols: vec![subscription("range", "orders")],
            ..Default::default()
        };
        let request_id = group.next_request_id();
        let effects = group.groups.join_group(request_id, &context, request, group.now);
        group.apply(effects);
        match group.take_response(request_id) {
            Some(Response::JoinGroup(JoinGroupResponse { error_code, .. })) => error_code,
            other => panic!("expected a JoinGroup response, got {other:?}"),
        }
    };
    assert_eq!(join_error_code("", 10_000, "consumer"), ErrorCode::InvalidGroupId);
    assert_eq!(join_error_code(GROUP, 5_999, "consumer"), ErrorCode::InvalidSessionTimeout);
    assert_eq!(join_error_code(GROUP, 1_800_001, "consumer"), ErrorCode::InvalidSessionTimeout);
    assert_eq!(join_error_code(GROUP, -1, "consumer"), ErrorCode::InvalidSessionTimeout);
    assert_eq!(join_error_code(GROUP, 10_000, ""), ErrorCode::InconsistentGroupProtocol);
    assert_eq!(join_error_code(GROUP, 10_000, "connect"), ErrorCode::MemberIdRequired);
}

#[test]
fn full_group_rejects_new_members() {
    let mut group = Scenario::with_config(GroupConfig { max_size: 2, ..GroupConfig::default() });
    let (mut a, mut b) = (Client::new("a"), Client::new("b"));
    group.form_group(&mut [&mut a, &mut b]);
    assert_eq!(error(&mut group, &Client::new("c")), ErrorCode::GroupMaxSizeReached);
    assert_eq!(error(&mut group, &b), ErrorCode::None, "existing members may rejoin");
}

#[test]
fn members_vote_for_a_common_protocol() {
    let mut group = Scenario::new();
    let mut a = Client::new("a").with_protocols(&["sticky", "range", "roundrobin"]);
    let mut b = Client::new("b").with_protocols(&["roundrobin", "range"]);
    let mut c = Client::new("c").with_protocols(&["roundrobin", "range", "sticky"]);
    let request_ids = [
        group.join_with_member_id(&mut a),
        group.join_with_member_id(&mut b),
        group.join_with_member_id(&mut c),
    ];
    group.advance_time(6 * SECOND);
    let joined = group.take_join_response(&mut a, request_ids[0]);
    assert_eq!(joined.protocol_name.as_deref(), Some("roundrobin"), "two of three prefer it");
}

#[test]
fn follower_rejoin_rebalances_only_if_its_metadata_changed() {
    let (mut group, a, mut b) = two_members();
    let request_id = group.join(&b);
    let joined = group.take_join_response(&mut b, request_id);
    assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::None, GenerationId(1)));
    assert_eq!(group.heartbeat(&a), ErrorCode::None, "an unchanged rejoin starts no rebalance");

    b.protocols = vec![subscription("range", "payments")];
    let request_id = group.join(&b);
    assert_eq!(group.take_response(request_id), None);
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
}

#[test]
fn leader_that_misses_the_rebalance_timeout_is_replaced() {
    let (mut group, a, mut b) = two_members();
    b.protocols = vec![subscription("range", "payments")];
    let request_id = group.join(&b);
    stay_alive(&mut group, &[&a], 59 * SECOND);
    assert_eq!(group.take_response(request_id), None);
    stay_alive(&mut group, &[&a], 2 * SECOND);
    let joined = group.take_join_response(&mut b, request_id);
    assert_eq!((joined.leader, joined.members.len()), (b.member_id.clone(), 1));
    assert_eq!(group.heartbeat(&a), ErrorCode::UnknownMemberId);
}

/// Two members rejoin while a third is pending: it has a member id but hasn't used it.
fn rejoining_with_pending_member() -> (Scenario, [(Client, RequestId); 2], Client) {
    let (mut group, a, b) = two_members();
    let request_id = group.join(&Client::new("c"));
    let pending = group.take_join_response(&mut Client::new("c"), request_id);
    assert_eq!(pending.error_code, ErrorCode::MemberIdRequired);
    let joining = [a, b].map(|client| {
        let request_id = group.join(&client);
        (client, request_id)
    });
    assert_eq!(group.take_response(joining[0].1), None);
    (group, joining, Client { member_id: pending.member_id, ..Client::new("c") })
}

#[test]
fn rebalance_waits_briefly_for_a_pending_member() {
    let (mut group, joining, late) = rejoining_with_pending_member();
    group.advance_time(3 * SECOND);
    for (mut client, request_id) in joining {
        assert_eq!(group.take_join_response(&mut client, request_id).error_code, ErrorCode::None);
    }
    // The pending member joins late, which starts another rebalance.
    let request_id = group.join(&late);
    assert_eq!(group.take_response(request_id), None);
}

#[test]
fn pending_member_id_expires_after_the_session_timeout() {
    let (mut group, _, late) = rejoining_with_pending_member();
    group.advance_time(10 * SECOND);
    assert_eq!(error(&mut group, &late), ErrorCode::UnknownMemberId);
}

#[test]
fn group_is_not_created_if_the_append_fails() {
    let mut group = Scenario::new();
    group.append_error = Some(ErrorCode::NotEnoughReplicas);
    let a = Client::new("a").with_version(3);
    assert_eq!(error(&mut group, &a), ErrorCode::CoordinatorNotAvailable);
    group.append_error = None;
    let unknown = Client { member_id: MemberId::from("a-1"), ..a };
    assert_eq!(error(&mut group, &unknown), ErrorCode::UnknownMemberId);
}
