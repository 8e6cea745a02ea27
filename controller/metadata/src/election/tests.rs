use protocol::{BrokerEpoch, LeaderEpoch, PartitionEpoch};

use super::*;
use crate::test_cluster::{TestCluster, brokers};

/// A partition on brokers 1 to 3.
fn partition(isr: &[i32], elr: &[i32], last_known: &[i32], leader: Option<i32>) -> Partition {
    Partition {
        replicas: brokers(&[1, 2, 3]),
        directories: vec![DirectoryId::ZERO; 3],
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        previous_replicas: Vec::new(),
        empty_replicas: Vec::new(),
        isr: brokers(isr),
        elr: brokers(elr),
        last_known_elr: brokers(last_known),
        former_elr: Vec::new(),
        damage: Vec::new(),
        protected_from: Default::default(),
        early_election_epoch: Default::default(),
        manifest: None,
        lossy_epoch: LeaderEpoch(-1),
        leader: leader.map(BrokerId),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        leader_recovery_state: LeaderRecoveryState::Recovered,
    }
}

struct Case {
    name: &'static str,
    before: Partition,
    /// The new ISR.
    isr: &'static [i32],
    excluded_from_elr: Option<i32>,
    available: &'static [i32],
    min: usize,
    unclean: bool,
    /// The expected ISR, ELR, last known ELR and leader.
    expected: (&'static [i32], &'static [i32], &'static [i32], Option<i32>),
    recovering: bool,
}

#[test]
#[rustfmt::skip]
fn election_results_match_the_table() {
    let p = partition;
    let cases = [
        Case { name: "follower leaves, ISR still meets the minimum",
            before: p(&[1, 2, 3], &[], &[], Some(1)), isr: &[1, 2], excluded_from_elr: None, available: &[1, 2], min: 2, unclean: false,
            expected: (&[1, 2], &[], &[], Some(1)), recovering: false },
        Case { name: "follower leaves, ISR below the minimum: it joins the ELR",
            before: p(&[1, 2], &[], &[], Some(1)), isr: &[1], excluded_from_elr: None, available: &[1], min: 2, unclean: false,
            expected: (&[1], &[2], &[], Some(1)), recovering: false },
        Case { name: "leader leaves: the next ISR member is elected",
            before: p(&[1, 2, 3], &[], &[], Some(1)), isr: &[2, 3], excluded_from_elr: None, available: &[2, 3], min: 2, unclean: false,
            expected: (&[2, 3], &[], &[], Some(2)), recovering: false },
        Case { name: "last ISR member leaves: no leader, and it joins the ELR",
            before: p(&[1], &[2], &[], Some(1)), isr: &[], excluded_from_elr: None, available: &[], min: 2, unclean: false,
            expected: (&[], &[1, 2], &[1], None), recovering: false },
        Case { name: "no leader, and the only ISR member lost its log: it becomes the last known leader",
            before: p(&[2], &[], &[], None), isr: &[], excluded_from_elr: Some(2), available: &[], min: 2, unclean: false,
            expected: (&[], &[], &[2], None), recovering: false },
        Case { name: "leader loses its log: the earlier last known leader is not elected",
            before: p(&[2], &[], &[1], Some(2)), isr: &[], excluded_from_elr: Some(2), available: &[1], min: 2, unclean: false,
            expected: (&[], &[], &[2], None), recovering: false },
        Case { name: "ELR member returns: clean election",
            before: p(&[], &[1, 2], &[1], None), isr: &[], excluded_from_elr: None, available: &[2], min: 2, unclean: false,
            expected: (&[2], &[1], &[1], Some(2)), recovering: false },
        Case { name: "ELR member returns and meets the minimum: the ELR is cleared",
            before: p(&[], &[1, 2], &[1], None), isr: &[], excluded_from_elr: None, available: &[2], min: 1, unclean: false,
            expected: (&[2], &[], &[], Some(2)), recovering: false },
        Case { name: "replica outside the ELR returns: no leader",
            before: p(&[], &[1, 2], &[1], None), isr: &[], excluded_from_elr: None, available: &[3], min: 2, unclean: false,
            expected: (&[], &[1, 2], &[1], None), recovering: false },
        Case { name: "replica outside the ELR returns: unclean election if enabled",
            before: p(&[], &[1, 2], &[1], None), isr: &[], excluded_from_elr: None, available: &[3], min: 2, unclean: true,
            expected: (&[3], &[], &[1], Some(3)), recovering: true },
        Case { name: "ELR member shuts down uncleanly: it leaves the ELR",
            before: p(&[1], &[2], &[], Some(1)), isr: &[1], excluded_from_elr: Some(2), available: &[1], min: 2, unclean: false,
            expected: (&[1], &[], &[], Some(1)), recovering: false },
        Case { name: "last leader shuts down uncleanly and is still down",
            before: p(&[1], &[], &[], Some(1)), isr: &[], excluded_from_elr: Some(1), available: &[2, 3], min: 2, unclean: false,
            expected: (&[], &[], &[1], None), recovering: false },
        Case { name: "last known leader returns, ISR and ELR are empty: the logs are compared first",
            before: p(&[], &[], &[1], None), isr: &[], excluded_from_elr: None, available: &[1], min: 2, unclean: false,
            expected: (&[], &[], &[1], None), recovering: false },
        Case { name: "last known leader returns, ELR is not empty: no leader",
            before: p(&[], &[2], &[1], None), isr: &[], excluded_from_elr: None, available: &[1], min: 2, unclean: false,
            expected: (&[], &[2], &[1], None), recovering: false },
        Case { name: "other replicas return before the last known leader: no leader",
            before: p(&[], &[], &[1], None), isr: &[], excluded_from_elr: None, available: &[2, 3], min: 2, unclean: false,
            expected: (&[], &[], &[1], None), recovering: false },
        Case { name: "ISR meets the minimum again: ELR and last known ELR are cleared",
            before: p(&[1], &[2], &[3], Some(1)), isr: &[1, 3], excluded_from_elr: None, available: &[1, 3], min: 2, unclean: false,
            expected: (&[1, 3], &[], &[], Some(1)), recovering: false },
    ];
    for case in cases {
        let may_lead = |id: BrokerId| case.available.contains(&id.0);
        let election = Election {
            partition: &case.before,
            min_insync_replicas: case.min,
            unclean: case.unclean,
            may_lead: &may_lead,
        };
        let outcome = election.elect_leader(brokers(case.isr), case.excluded_from_elr.map(BrokerId));
        let (isr, elr, last_known, leader) = case.expected;
        let expected = ElectionResult {
            isr: brokers(isr),
            elr: brokers(elr),
            last_known_elr: brokers(last_known),
            former_elr: Vec::from_iter(case.excluded_from_elr.map(BrokerId)),
            leader: leader.map(BrokerId),
            leader_recovery_state: if case.recovering {
                LeaderRecoveryState::Recovering
            } else {
                LeaderRecoveryState::Recovered
            },
        };
        assert_eq!(outcome, expected, "{}", case.name);
    }
}

/// Restarts the broker of a single-replica partition. Also returns the partition's state between
/// registration and unfencing.
fn restarted(previous: impl Fn(&TestCluster) -> BrokerEpoch) -> (TestCluster, Partition) {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_on("t", &[&[1]]);
    let previous = previous(&cluster);
    cluster.register(1, previous).unwrap();
    cluster.check();
    let between = cluster.partition("t", 0).clone();
    assert_eq!((between.leader, between.leader_epoch), (None, LeaderEpoch(1)));
    cluster.unfence(1);
    cluster.check();
    (cluster, between)
}

#[test]
fn single_replica_leads_again_after_a_clean_restart() {
    let (cluster, between) = restarted(|cluster| cluster.epoch(1));
    assert_eq!(between.elr, brokers(&[1]));
    let after = cluster.partition("t", 0);
    assert_eq!((after.leader, after.leader_epoch), (Some(BrokerId(1)), LeaderEpoch(2)));
    assert_eq!(after.partition_epoch, PartitionEpoch(2));
    assert_eq!(after.leader_recovery_state, LeaderRecoveryState::Recovered);
}

#[test]
fn single_replica_is_elected_as_last_known_leader_after_an_unclean_restart() {
    let (cluster, between) = restarted(|_| BrokerEpoch(-1));
    assert_eq!((between.elr, between.last_known_elr), (brokers(&[]), brokers(&[1])));
    let after = cluster.partition("t", 0);
    assert_eq!((after.leader, after.leader_epoch), (Some(BrokerId(1)), LeaderEpoch(2)));
    assert_eq!(after.leader_recovery_state, LeaderRecoveryState::Recovering);
}

#[test]
fn fenced_leader_is_replaced_and_stays_out_of_the_isr_when_unfenced() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("t", &[&[1, 2, 3]]);
    cluster.fence(1);
    let after = cluster.partition("t", 0).clone();
    assert_eq!((after.leader, after.isr), (Some(BrokerId(2)), brokers(&[2, 3])));
    cluster.unfence(1);
    // The broker must catch up before the leader adds it to the ISR again.
    assert_eq!(cluster.partition("t", 0).isr, brokers(&[2, 3]));
    cluster.check();
}

#[test]
fn unclean_restart_removes_a_replica_from_the_elr() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_with("t", &[&[1, 2, 3]], &[("min.insync.replicas", "2")]);
    for id in [3, 2, 1] {
        cluster.fence(id);
    }
    assert_eq!(cluster.partition("t", 0).elr, brokers(&[1, 2]));
    cluster.register(2, BrokerEpoch(-1)).unwrap();
    cluster.unfence(2);
    let partition = cluster.partition("t", 0);
    assert_eq!((partition.leader, &partition.elr), (None, &brokers(&[1])));
    cluster.unfence(1);
    let partition = cluster.partition("t", 0);
    assert_eq!((partition.leader, &partition.isr), (Some(BrokerId(1)), &brokers(&[1])));
    assert_eq!(partition.leader_recovery_state, LeaderRecoveryState::Recovered);
    cluster.check();
}

#[test]
fn unaffected_partitions_keep_their_epochs() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_on("t", &[&[1], &[2]]);
    cluster.fence(1);
    assert_eq!(cluster.partition("t", 0).partition_epoch, PartitionEpoch(1));
    assert_eq!(cluster.partition("t", 1).partition_epoch, PartitionEpoch(0));
}
