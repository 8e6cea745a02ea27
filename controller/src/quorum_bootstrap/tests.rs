use protocol::Uuid;

use super::*;

const CLUSTER: &str = "cluster";

fn voter(node: u8, directory: u8) -> VoterKey {
    VoterKey { node_id: BrokerId(node.into()), directory_id: Uuid([directory; 16]) }
}

fn identity(key: VoterKey, voters: &[VoterKey]) -> VoterIdentityResponse {
    VoterIdentityResponse {
        cluster_id: CLUSTER.into(),
        key,
        voters: voters.to_vec(),
        ..Default::default()
    }
}

/// The next step of voter `own` in the quorum 1, 2, 3. Voters without a response are unreachable.
fn step(
    own: VoterKey,
    pinned: Option<&[VoterKey]>,
    responses: &[VoterIdentityResponse],
) -> Result<Step, String> {
    let responses: BTreeMap<_, _> =
        responses.iter().map(|response| (response.key.node_id, response.clone())).collect();
    let unreachable = (1..=3)
        .map(BrokerId)
        .filter(|id| !responses.contains_key(id) && *id != own.node_id)
        .collect();
    let pinned = pinned.map(|voters| voters.iter().copied().collect());
    next_step(CLUSTER, own, pinned, &responses, unreachable).map_err(|error| error.to_string())
}

fn all() -> [VoterKey; 3] {
    [voter(1, 1), voter(2, 2), voter(3, 3)]
}

#[test]
fn bootstrap_waits_for_all_responses() {
    let [one, two, three] = all();
    let waits = step(one, None, &[identity(two, &[])]).unwrap();
    assert_eq!(waits, Step::Wait("controller 3".into()));
    let waits = step(one, Some(&all()), &[identity(three, &all())]).unwrap();
    assert_eq!(waits, Step::Wait("controller 2".into()));
}

#[test]
fn voters_are_pinned_before_initialization() {
    let [one, two, three] = all();
    let empty = [identity(two, &[]), identity(three, &[])];
    assert_eq!(step(one, None, &empty), Ok(Step::PinVoters(all().into())));
    let waits = step(one, Some(&all()), &[identity(two, &all()), identity(three, &[])]).unwrap();
    assert_eq!(waits, Step::Wait("controller 3 to discover all other voters".into()));
}

#[test]
fn lowest_id_initializes_once_all_have_pinned() {
    let [one, two, three] = all();
    let pinned = |first, second| [identity(first, &all()), identity(second, &all())];
    assert_eq!(step(one, Some(&all()), &pinned(two, three)), Ok(Step::Initialize(all().into())));
    let waits = step(two, Some(&all()), &pinned(one, three)).unwrap();
    assert_eq!(waits, Step::Wait("controller 1 to write the initial membership".into()));
}

#[test]
fn voter_waits_for_the_leader_of_an_initialized_quorum() {
    let [one, two, three] = all();
    let founded = VoterIdentityResponse { founded: true, ..identity(two, &all()) };
    let waits = step(one, Some(&all()), &[founded, identity(three, &all())]).unwrap();
    assert!(matches!(waits, Step::Wait(reason) if reason.contains("the existing quorum")));
}

#[test]
fn wiped_voter_is_rejected_by_a_pinned_set() {
    let [_, two, _] = all();
    let wiped = voter(1, 9);
    let error = step(wiped, None, &[identity(two, &all())]).unwrap_err();
    assert!(error.contains("this node's directory id does not match the quorum's"));
    assert!(!error.contains('\n'));
}

#[test]
fn two_wiped_voters_cannot_bootstrap_again() {
    let [.., three] = all();
    let (one, two) = (voter(1, 9), voter(2, 9));
    assert!(step(one, None, &[identity(two, &[]), identity(three, &all())]).is_err());
    // The intact voter does not bootstrap with the wiped ones either.
    let waits = step(three, Some(&all()), &[identity(one, &[]), identity(two, &[])]).unwrap();
    assert!(matches!(waits, Step::Wait(reason) if reason.contains("has lost its directory")));
}

fn newcomer(key: VoterKey) -> VoterIdentityResponse {
    VoterIdentityResponse { is_newcomer: true, ..identity(key, &[]) }
}

#[test]
fn majority_completes_a_bootstrap_during_which_a_voter_was_wiped() {
    let [one, two, three] = all();
    let responses = [newcomer(one), identity(three, &all())];
    assert_eq!(step(two, None, &responses), Ok(Step::PinVoters(all().into())));
    assert_eq!(step(two, Some(&all()), &responses), Ok(Step::Initialize(all().into())));
}

#[test]
fn voter_does_not_pin_a_set_that_differs_from_another_pinned_one() {
    let [one, two, _] = all();
    let waits = step(two, None, &[identity(one, &all()), identity(voter(3, 9), &[])]).unwrap();
    assert!(matches!(waits, Step::Wait(reason) if reason.contains("controller 3 to return")));
}

#[test]
fn minority_does_not_bootstrap_with_newcomers() {
    let [one, two, three] = all();
    let refused = step(one, Some(&all()), &[newcomer(two), newcomer(three)]);
    assert!(matches!(refused, Ok(Step::Refuse(_))), "{refused:?}");
}

#[test]
fn wiped_voters_do_not_bootstrap_beside_a_newcomer_of_the_earlier_quorum() {
    let refused = step(voter(1, 9), None, &[identity(voter(2, 9), &[]), newcomer(all()[2])]);
    assert!(matches!(refused, Ok(Step::Refuse(_))), "{refused:?}");
}

#[test]
fn unknown_voter_is_rejected() {
    let [one, two, three] = all();
    let non_voter = voter(4, 4);
    let error = step(non_voter, None, &[identity(one, &[one, two, three])]).unwrap_err();
    assert!(error.contains("node 4 is not a voter"), "{error}");
    assert!(error.contains("1, 2, 3"), "{error}");
}

#[test]
fn wrong_peer_is_refused_without_ending_the_bootstrap() {
    let other = VoterIdentityResponse { cluster_id: "other".into(), ..identity(voter(2, 2), &[]) };
    for (listed, response, words) in [
        (2, other, "controller 2 belongs to cluster other"),
        (1, identity(voter(1, 7), &[]), "two nodes have node.id=1"),
        (2, identity(voter(3, 3), &[]), "found controller 3 at the address of controller 2"),
    ] {
        let responses = BTreeMap::from([(BrokerId(listed), response)]);
        let step = next_step(CLUSTER, voter(1, 1), None, &responses, BTreeSet::new()).unwrap();
        assert!(matches!(&step, Step::Refuse(reason) if reason.contains(words)), "{step:?}");
    }
}

#[test]
fn pinned_voters_round_trip() {
    let stores = store::MemoryStores::default();
    let store = store::Stores::open(&stores, std::path::Path::new("store")).unwrap();
    assert_eq!(pinned_voters(&*store).unwrap(), None);
    pin_voters(&*store, &all().into()).unwrap();
    assert_eq!(pinned_voters(&*store).unwrap(), Some(all().into()));
}
