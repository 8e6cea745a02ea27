use protocol::Uuid;

use super::*;

const CLUSTER: &str = "cluster";

fn voter(node: u8, directory: u8) -> VoterKey {
    VoterKey { node_id: BrokerId(node.into()), directory_id: Uuid([directory; 16]) }
}

fn answer(key: VoterKey, voters: &[VoterKey]) -> VoterIdentityResponse {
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
    promised: Option<&[VoterKey]>,
    answers: &[VoterIdentityResponse],
) -> Result<Step, String> {
    let answers: BTreeMap<_, _> =
        answers.iter().map(|answer| (answer.key.node_id, answer.clone())).collect();
    let silent = (1..=3)
        .map(BrokerId)
        .filter(|id| !answers.contains_key(id) && *id != own.node_id)
        .collect();
    let promised = promised.map(|voters| voters.iter().copied().collect());
    next_step(CLUSTER, own, promised, &answers, silent).map_err(|error| error.to_string())
}

fn all() -> [VoterKey; 3] {
    [voter(1, 1), voter(2, 2), voter(3, 3)]
}

#[test]
fn bootstrap_waits_for_all_responses() {
    let [one, two, three] = all();
    let waits = step(one, None, &[answer(two, &[])]).unwrap();
    assert_eq!(waits, Step::Wait("controller 3".into()));
    let waits = step(one, Some(&all()), &[answer(three, &all())]).unwrap();
    assert_eq!(waits, Step::Wait("controller 2".into()));
}

#[test]
fn voters_are_pinned_before_initialization() {
    let [one, two, three] = all();
    let empty = [answer(two, &[]), answer(three, &[])];
    assert_eq!(step(one, None, &empty), Ok(Step::Promise(all().into())));
    let waits = step(one, Some(&all()), &[answer(two, &all()), answer(three, &[])]).unwrap();
    assert_eq!(waits, Step::Wait("controller 3 to discover all other voters".into()));
}

#[test]
fn lowest_id_initializes_once_all_have_pinned() {
    let [one, two, three] = all();
    let promised = |first, second| [answer(first, &all()), answer(second, &all())];
    assert_eq!(step(one, Some(&all()), &promised(two, three)), Ok(Step::Found(all().into())));
    let waits = step(two, Some(&all()), &promised(one, three)).unwrap();
    assert_eq!(waits, Step::Wait("controller 1 to write the initial membership".into()));
}

#[test]
fn voter_waits_for_the_leader_of_an_initialized_quorum() {
    let [one, two, three] = all();
    let founded = VoterIdentityResponse { founded: true, ..answer(two, &all()) };
    let waits = step(one, Some(&all()), &[founded, answer(three, &all())]).unwrap();
    assert!(matches!(waits, Step::Wait(reason) if reason.contains("the existing quorum")));
}

#[test]
fn wiped_voter_is_rejected_by_a_pinned_set() {
    let [_, two, _] = all();
    let wiped = voter(1, 9);
    let refusal = step(wiped, None, &[answer(two, &all())]).unwrap_err();
    assert!(refusal.contains("this node's directory id does not match the quorum's"));
    assert!(!refusal.contains('\n'));
}

#[test]
fn two_wiped_voters_cannot_bootstrap_again() {
    let [.., three] = all();
    let (one, two) = (voter(1, 9), voter(2, 9));
    assert!(step(one, None, &[answer(two, &[]), answer(three, &all())]).is_err());
    // The intact voter does not bootstrap with the wiped ones either.
    let waits = step(three, Some(&all()), &[answer(one, &[]), answer(two, &[])]).unwrap();
    assert!(matches!(waits, Step::Wait(reason) if reason.contains("has lost its directory")));
}

#[test]
fn unknown_voter_is_rejected() {
    let [one, two, three] = all();
    let stranger = voter(4, 4);
    let refusal = step(stranger, None, &[answer(one, &[one, two, three])]).unwrap_err();
    assert!(refusal.contains("node 4 is not a voter"), "{refusal}");
    assert!(refusal.contains("1, 2, 3"), "{refusal}");
}

#[test]
fn voter_of_another_cluster_is_rejected() {
    let [one, two, _] = all();
    let other = VoterIdentityResponse { cluster_id: "other".into(), ..answer(two, &[]) };
    let refusal = step(one, None, &[other]).unwrap_err();
    assert!(refusal.contains("controller 2 belongs to cluster other"), "{refusal}");
}

#[test]
fn duplicate_node_id_is_rejected() {
    let refusal = step(voter(1, 1), None, &[answer(voter(1, 7), &[])]).unwrap_err();
    assert!(refusal.contains("two nodes have node.id=1"), "{refusal}");
}

#[test]
fn voter_at_the_wrong_address_is_rejected() {
    let answers = BTreeMap::from([(BrokerId(2), answer(voter(3, 3), &[]))]);
    let refused = next_step(CLUSTER, voter(1, 1), None, &answers, BTreeSet::new()).unwrap_err();
    assert!(refused.to_string().contains("found controller 3 at the address of controller 2"));
}

#[test]
fn pinned_voters_round_trip() {
    let stores = store::MemoryStores::default();
    let store = store::Stores::open(&stores, std::path::Path::new("store")).unwrap();
    assert_eq!(promised(&*store).unwrap(), None);
    promise(&*store, &all().into()).unwrap();
    assert_eq!(promised(&*store).unwrap(), Some(all().into()));
}
