use protocol::{Uuid, api::add_raft_voter::AddRaftVoterListener};

use super::*;
use crate::QuorumVoter;

const SECOND: Duration = Duration::from_secs(1);

fn key(id: i32, disk: u8) -> VoterKey {
    VoterKey { node_id: BrokerId(id), directory_id: Uuid([disk; 16]) }
}

fn at() -> VoterEndpoint {
    VoterEndpoint { host: "host".into(), port: 9093 }
}

/// A quorum that its first voter leads. No other member has responded.
fn quorum(voters: &[VoterKey], observers: &[VoterKey]) -> QuorumInfo {
    let members = |keys: &[VoterKey]| {
        let member = QuorumVoter { endpoint: at(), log_end: None, silent_for: None };
        keys.iter().map(|key| (*key, member.clone())).collect()
    };
    QuorumInfo {
        leader: voters.first().copied(),
        term: 1,
        high_watermark: 1,
        voters: members(voters),
        observers: members(observers),
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Refusal>, error: ErrorCode, text: &str) {
    let refusal = result.unwrap_err();
    assert_eq!(refusal.error, error, "{refusal:?}");
    assert!(refusal.message.contains(text), "{refusal:?}");
}

#[test]
fn node_id_is_a_voter_at_most_once() {
    let info = quorum(&[key(1, 1)], &[key(2, 1)]);
    assert_eq!(voters_with(&info, key(2, 1)).unwrap(), [key(1, 1), key(2, 1)].into());
    assert_refused(voters_with(&info, key(1, 1)), ErrorCode::DuplicateVoter, "already a voter.");
    assert_refused(voters_with(&info, key(1, 2)), ErrorCode::DuplicateVoter, "Remove that voter");
}

#[test]
fn removal_needs_the_exact_key_and_another_voter() {
    let info = quorum(&[key(1, 1), key(2, 1)], &[key(3, 1)]);
    assert_eq!(voters_without(&info, key(1, 1)).unwrap(), [key(2, 1)].into());
    assert_refused(voters_without(&info, key(3, 1)), ErrorCode::VoterNotFound, "are 1, 2");
    assert_refused(voters_without(&info, key(2, 2)), ErrorCode::VoterNotFound, "directory id");
    let alone = quorum(&[key(1, 1)], &[key(2, 1)]);
    assert_refused(voters_without(&alone, key(1, 1)), ErrorCode::InvalidRequest, "last voter");
}

#[test]
fn only_the_new_voters_count_towards_their_majority() {
    let voters = [key(1, 1), key(2, 1)].into();
    let ready = [key(1, 1), key(3, 1)].into();
    assert_refused(check_majority(&voters, &ready), ErrorCode::InvalidRequest, "controller 2 ");
    check_majority(&[key(1, 1), key(2, 1), key(3, 1)].into(), &ready).unwrap();
}

#[test]
fn target_must_be_the_named_controller_of_this_quorum() {
    let initial = [key(1, 1)];
    let check = |found| check_identity("c", &initial, (key(2, 1), &at()), &found);
    let new = || VoterIdentityResponse {
        cluster_id: "c".into(),
        key: key(2, 1),
        ..VoterIdentityResponse::default()
    };
    check(new()).unwrap();
    let member = VoterIdentityResponse { founded: true, voters: vec![key(5, 1)], ..new() };
    check(VoterIdentityResponse { initial_voters: initial.into(), ..member }).unwrap();
    let foreign = VoterIdentityResponse { cluster_id: "d".into(), ..new() };
    assert_refused(check(foreign), ErrorCode::InconsistentClusterId, "cluster \"d\"");
    for (found, text) in [(key(3, 1), "is node 3"), (key(2, 2), "has directory id")] {
        let found = VoterIdentityResponse { key: found, ..new() };
        assert_refused(check(found), ErrorCode::InvalidVoterKey, text);
    }
    for standalone in [
        VoterIdentityResponse { founded: true, initial_voters: vec![key(2, 1)], ..new() },
        VoterIdentityResponse { voters: vec![key(2, 1)], ..new() },
    ] {
        assert_refused(check(standalone), ErrorCode::InconsistentVoterSet, "another quorum");
    }
}

#[test]
fn member_keeps_its_address_while_another_process_responds_there() {
    let new = VoterEndpoint { host: "new".into(), port: 9093 };
    let holder = |endpoint| Some(VoterIdentityResponse { endpoint, ..Default::default() });
    let check =
        |holder: Option<VoterIdentityResponse>| check_move(key(1, 1), &at(), &new, holder.as_ref());

    check(None).unwrap();
    check(holder(Some(new.clone()))).unwrap();
    assert_refused(check(holder(Some(at()))), ErrorCode::DuplicateVoter, "still runs at host:9093");
    assert_refused(check(holder(None)), ErrorCode::DuplicateVoter, "copy of its disk");
}

#[test]
fn request_needs_a_key_and_a_usable_listener() {
    let requested = |id, disk, listeners: &[(&str, &str, u16)]| {
        let listener = |&(name, host, port): &(&str, &str, u16)| AddRaftVoterListener {
            name: name.into(),
            host: host.into(),
            port,
        };
        let request = AddRaftVoterRequest {
            voter_id: BrokerId(id),
            voter_directory_id: Uuid([disk; 16]),
            listeners: listeners.iter().map(listener).collect(),
            ..AddRaftVoterRequest::default()
        };
        requested_voter(&request, "OWN")
    };
    let (own, other) = (("OWN", "host", 9093), ("OTHER", "other", 1));
    assert_eq!(requested(2, 1, &[other, own]).unwrap(), (key(2, 1), at()));
    for (result, text) in [
        (requested(2, 1, &[]), "listener OWN"),
        (requested(2, 1, &[other, other]), "listener OWN"),
        (requested(-1, 1, &[own]), "negative"),
        (requested(2, 0, &[own]), "directory id"),
        (requested(2, 1, &[("OWN", "a\nb", 1)]), "host and a port"),
        (requested(2, 1, &[("OWN", "a", 0)]), "host and a port"),
    ] {
        assert_refused(result, ErrorCode::InvalidRequest, text);
    }
}

#[test]
fn only_observers_are_unregistered() {
    let info = quorum(&[key(1, 1), key(2, 1)], &[key(3, 1)]);
    let unregister = |id| observers_to_unregister(&info, BrokerId(id));
    assert_eq!(unregister(3).unwrap(), [key(3, 1)].into());
    assert_refused(unregister(1), ErrorCode::InvalidRequest, "active controller");
    assert_refused(unregister(2), ErrorCode::InvalidRequest, "is a voter");
    assert_refused(unregister(4), ErrorCode::ControllerIdNotRegistered, "not registered");
}

#[test]
fn silent_observer_is_superseded_only_by_a_live_member_of_its_node() {
    let mut info = quorum(&[key(1, 1), key(2, 1)], &[key(2, 2), key(2, 3), key(3, 1)]);
    assert!(superseded_observers(&info, BrokerId(2), SECOND).is_empty());
    info.observers.get_mut(&key(2, 3)).unwrap().silent_for = Some(Duration::ZERO);
    assert_eq!(superseded_observers(&info, BrokerId(2), SECOND), [key(2, 2)].into());
    assert!(superseded_observers(&info, BrokerId(3), SECOND).is_empty());
}
