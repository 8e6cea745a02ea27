use protocol::{LeaderEpoch, Offset, Timestamp, api::describe_quorum::QuorumReplica};

use super::{
    Verdict::{NeverSafe, NotNow, Safe},
    *,
};
use crate::test_cluster::{TestCluster, brokers};

const NODE: BrokerId = BrokerId(1);

/// A check of node 1, among brokers 1 to 5.
fn check(gone: &[i32]) -> StopCheck {
    StopCheck::new(NODE, (1..=5).map(|id| (BrokerId(id), !gone.contains(&id))).collect())
}

fn add(check: &mut StopCheck, topic: &str, index: i32, assigned: &[i32], isr: &[i32], min: usize) {
    let (assigned, isr) = (brokers(assigned), brokers(isr));
    check.partition(topic, PartitionIndex(index), Replicas::new(&assigned, &isr, min));
}

/// Shows `watch` a response. Each voter is an id, a last contact and a log end offset; the first
/// one leads, and its last contact is the time of the response.
fn observe(watch: &mut VoterWatch, epoch: i32, committed: i64, voters: &[(i32, i64, i64)]) {
    let replica = |&(id, at, end): &(i32, i64, i64)| QuorumReplica {
        replica_id: BrokerId(id),
        log_end_offset: Offset(end),
        last_fetch_timestamp: Timestamp(if id == voters[0].0 { -1 } else { at }),
        last_caught_up_timestamp: Timestamp(at),
        ..QuorumReplica::default()
    };
    let replicas: Vec<_> = voters.iter().map(replica).collect();
    watch.observe(BrokerId(voters[0].0), LeaderEpoch(epoch), Offset(committed), &replicas);
}

/// A quorum whose first voter leads, and in which all but `silent` are confirmed.
fn quorum(voters: &[i32], silent: &[i32]) -> VoterWatch {
    let voter = |id: &i32| (*id, if silent.contains(id) { 0 } else { 1000 }, 7);
    let mut watch = VoterWatch::default();
    observe(&mut watch, 1, 7, &voters.iter().map(voter).collect::<Vec<_>>());
    watch
}

#[test]
fn partition_needs_its_minimum_among_the_other_live_isr_members() {
    let all: &[i32] = &[1, 2, 3];
    let none: &[i32] = &[];
    for (assigned, isr, min, gone, expected) in [
        (all, all, 2, none, Safe),
        (all, &[1, 2], 1, none, Safe),
        (all, &[1, 2], 2, none, NotNow),
        (all, &[1], 1, none, NotNow),
        // Broker 3 has not left the ISR yet, or is not registered.
        (all, all, 2, &[3], NotNow),
        (&[1, 2, 9], &[1, 2, 9], 2, none, NotNow),
        // The node is catching up, and the partition may need it.
        (all, &[2, 3], 2, none, Safe),
        (all, &[2], 2, none, NotNow),
        (all, none, 1, none, NotNow),
        // The node is gone already, or has no replica.
        (all, &[2], 2, &[1], Safe),
        (&[1], none, 1, &[1], Safe),
        (&[2, 3], &[2], 2, none, Safe),
        // A node that only seems to be gone still counts while it is in the ISR.
        (all, &[1, 2], 2, &[1], NotNow),
        // No replica to spare. Waiting helps until all the others are in sync.
        (&[1], &[1], 1, none, NeverSafe),
        (&[1], &[1], 2, none, NeverSafe),
        (&[1, 2], &[1, 2], 2, none, NeverSafe),
        (&[1, 2], &[1], 2, none, NotNow),
        (all, all, 5, none, NeverSafe),
        (all, &[1, 2], 3, none, NotNow),
    ] {
        let mut check = check(gone);
        add(&mut check, "t", 0, assigned, isr, min);
        let report = check.finish();
        assert_eq!(report.verdict, expected, "{assigned:?} {isr:?} {min} {gone:?}");
        assert_eq!(report.can_stop, expected == Safe);
        assert_eq!(report.reasons.is_empty(), expected == Safe);
    }
}

#[test]
fn offline_replica_does_not_block_the_repair_of_its_node() {
    let (assigned, isr) = (brokers(&[1, 2, 3]), brokers(&[2]));
    let mut check = check(&[]);
    let replicas = Replicas::new(&assigned, &isr, 2).offline_on_node(true);
    check.partition("t", PartitionIndex(0), replicas);
    assert_eq!(check.finish().verdict, Safe);
}

#[test]
fn verdict_agrees_with_the_controller_when_it_fences_the_node() {
    for assigned in [&[1][..], &[1, 2], &[2, 1, 3], &[4, 3, 2, 1]] {
        for (min, down) in (1..=4_usize).flat_map(|min| (0..8).map(move |down| (min, down))) {
            let mut cluster = TestCluster::with_brokers(4);
            cluster.create_with("t", &[assigned], &[("min.insync.replicas", &min.to_string())]);
            let gone: Vec<_> = (2..=4).filter(|id| down & (1 << (id - 2)) != 0).collect();
            gone.iter().for_each(|id| cluster.fence(*id));
            let (mut check, before) = (check(&gone), cluster.partition("t", 0));
            let replicas = Replicas::new(&before.replicas, &before.isr, min);
            check.partition("t", PartitionIndex(0), replicas);

            cluster.fence(1);
            let after = cluster.partition("t", 0);
            let is_writable = after.leader.is_some() && after.isr.len() >= min.min(assigned.len());
            let report = check.finish();
            assert_eq!(report.can_stop, is_writable, "{assigned:?} {min} {gone:?}");
            // With every other broker up, there is nothing to wait for.
            assert!(report.verdict != NotNow || !gone.is_empty(), "{assigned:?} {min}");
        }
    }
}

#[test]
fn quorum_needs_a_majority_of_other_confirmed_voters() {
    let none: &[i32] = &[];
    for (voters, silent, gone, expected) in [
        (&[1, 2, 3][..], none, none, Safe),
        (&[2, 1, 3], none, none, Safe),
        (&[1, 2, 3], &[3], none, NotNow),
        // Voter 3 responds, but its broker is in controlled shutdown.
        (&[1, 2, 3], none, &[3], NotNow),
        (&[2, 1, 3], &[1], &[1], Safe),
        // Controller-only nodes have no broker registration.
        (&[1, 11, 12], none, none, Safe),
        (&[11, 12, 13], &[13], none, Safe),
        (&[1, 2, 3, 4], &[4], none, NotNow),
        (&[1, 2, 3, 4, 5], &[5], none, Safe),
        (&[1, 2, 3, 4, 5], &[5], &[4], NotNow),
        (&[1], none, none, NeverSafe),
        (&[1, 2], none, none, NeverSafe),
        (&[1, 2], &[2], none, NotNow),
    ] {
        let mut check = check(gone);
        check.quorum(&quorum(voters, silent));
        assert_eq!(check.finish().verdict, expected, "{voters:?} {silent:?} {gone:?}");
    }
}

#[test]
fn voter_is_confirmed_by_a_later_contact_with_the_committed_entries() {
    let mut watch = VoterWatch::default();
    let confirmed = |watch: &VoterWatch| [2, 3].map(|id| watch.is_confirmed(BrokerId(id)));
    observe(&mut watch, 1, 7, &[(1, 1000, 8), (2, 999, 7), (3, 999, 5)]);
    assert_eq!(confirmed(&watch), [false, false]);
    assert!(!watch.is_settled(NODE) && watch.is_settled(BrokerId(4)));
    observe(&mut watch, 1, 9, &[(1, 1100, 9), (2, 1050, 9), (3, 1050, 6)]);
    assert_eq!(confirmed(&watch), [true, false]);
    assert!(!watch.is_settled(NODE) && watch.is_settled(BrokerId(3)));
    // A busy quorum always has newer entries in flight.
    observe(&mut watch, 1, 12, &[(1, 1200, 12), (2, 1150, 12), (3, 1150, 7)]);
    assert!(watch.is_settled(NODE));
}

#[test]
fn new_leader_with_another_clock_starts_the_watch_over() {
    let mut watch = VoterWatch::default();
    observe(&mut watch, 1, 7, &[(3, 1000, 7), (1, 999, 7), (2, 999, 7)]);
    observe(&mut watch, 2, 8, &[(2, 9000, 8), (1, 8999, 8), (3, 8000, 8)]);
    assert_eq!([1, 2, 3].map(|id| watch.is_confirmed(BrokerId(id))), [false, true, false]);
}

#[test]
fn temporary_blockers_decide_and_come_first_in_a_bounded_report() {
    let mut check = check(&[3]);
    check.quorum(&quorum(&[1, 2, 3], &[3]));
    (0..10_000).for_each(|index| add(&mut check, "alone", index, &[1], &[1], 1));
    add(&mut check, "orders", 4, &[1, 2, 3], &[1, 2], 2);
    let report = check.finish();
    assert_eq!(
        report.to_string(),
        "not-now\n\
         the quorum would have 1 of 3 voters, and needs 2: waiting for voter 3 to be live and \
         caught up\n\
         1 partition would be below min.insync.replicas: orders-4\n\
         waiting for broker 3 to be live and in sync\n\
         10000 partitions would be offline (replication factor 1): alone-0, alone-1, alone-2, \
         alone-3, alone-4 and 9995 more"
    );
    assert_eq!(report.blocking_partition_count, 10_001);
    assert_eq!(report.blocking_partitions.len(), PARTITIONS_LISTED_MAX);
    let first = &report.blocking_partitions[0];
    assert_eq!((first.topic.as_str(), first.min_isr, first.isr_after_stop), ("orders", 2, 1));
}

#[test]
fn verdict_names_round_trip() {
    for verdict in [Safe, NotNow, NeverSafe] {
        assert_eq!(Verdict::from_name(verdict.name()), Some(verdict));
    }
    assert_eq!(Verdict::from_name("ok"), None);
}
