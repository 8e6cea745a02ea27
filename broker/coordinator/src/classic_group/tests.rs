//! Tests of classic groups.

use std::time::Duration;

use protocol::{ErrorCode, GenerationId};

use crate::scenario::{Client, Scenario};

mod joining;
mod leaving;
mod loading;
mod static_members;
mod syncing;

const SECOND: Duration = Duration::from_secs(1);

/// A stable group of two members; the first is the leader.
fn two_members() -> (Scenario, Client, Client) {
    let mut group = Scenario::new();
    let (mut a, mut b) = (Client::new("a"), Client::new("b"));
    group.form_group(&mut [&mut a, &mut b]);
    assert_eq!(a.generation_id, GenerationId(1));
    (group, a, b)
}

/// Heartbeats for the members once a second, for the given time.
fn stay_alive(group: &mut Scenario, members: &[&Client], time: Duration) {
    let end = group.now.elapsed + time;
    while group.now.elapsed < end {
        members.iter().for_each(|member| {
            group.heartbeat(member);
        });
        group.advance_time(SECOND);
    }
}

#[test]
fn heartbeat_error_reflects_the_group_state() {
    let (mut group, mut a, mut b) = two_members();
    let unknown = Client { member_id: "nobody".into(), ..a.clone() };
    let stale = Client { generation_id: GenerationId(0), ..a.clone() };
    assert_eq!(group.heartbeat(&a), ErrorCode::None);
    assert_eq!(group.heartbeat(&unknown), ErrorCode::UnknownMemberId);
    assert_eq!(group.heartbeat(&stale), ErrorCode::IllegalGeneration);

    let join = group.join(&a);
    assert_eq!(
        group.heartbeat(&b),
        ErrorCode::RebalanceInProgress,
        "the leader's rejoin starts a rebalance"
    );
    let rejoin = group.join(&b);
    assert_eq!(group.heartbeat(&b), ErrorCode::IllegalGeneration, "the generation has advanced");
    group.take_join_response(&mut a, join);
    group.take_join_response(&mut b, rejoin);
    assert_eq!(group.heartbeat(&b), ErrorCode::None, "heartbeats succeed in CompletingRebalance");
}

#[test]
fn member_is_removed_when_its_session_expires() {
    let (mut group, mut a, b) = two_members();
    stay_alive(&mut group, &[&a], 9 * SECOND);
    assert_eq!(group.heartbeat(&a), ErrorCode::None);
    stay_alive(&mut group, &[&a], 2 * SECOND);
    assert_eq!(group.heartbeat(&a), ErrorCode::RebalanceInProgress);
    assert_eq!(group.heartbeat(&b), ErrorCode::UnknownMemberId);

    let join = group.join(&a);
    let joined = group.take_join_response(&mut a, join);
    assert_eq!(joined.members.len(), 1, "the rebalance does not wait for the expired member");
    assert_eq!(a.generation_id, GenerationId(2));
}

#[test]
fn offset_commits_renew_the_session() {
    let (mut group, a, b) = two_members();
    for offset in 0..30 {
        assert_eq!(group.heartbeat(&b), ErrorCode::None);
        assert_eq!(group.commit(&a, "orders", offset), ErrorCode::None);
        group.advance_time(SECOND);
    }
}
