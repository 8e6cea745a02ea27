//! Tests of a reassignment's start, completion and cancellation.

use std::collections::BTreeMap;

use protocol::{
    BrokerEpoch, ErrorCode,
    api::{
        broker_registration::BrokerRegistrationRequest,
        elect_leaders::{ELECTION_UNCLEAN, ElectLeadersRequest},
    },
};

use super::*;
use crate::test_cluster::{TestCluster, brokers, directory};

/// Six brokers, and topic `t` with one partition.
fn cluster(replicas: &[i32], min_isr: &str) -> TestCluster {
    let mut cluster = TestCluster::with_brokers(6);
    cluster.create_with("t", &[replicas], &[("min.insync.replicas", min_isr)]);
    cluster
}

fn moving(from: &[i32], to: &[i32], min_isr: &str) -> TestCluster {
    let mut cluster = cluster(from, min_isr);
    cluster.reassign("t", Some(to)).unwrap();
    cluster
}

/// The partition as `replicas +adding -removing, leader, ISR/ELR`, with one digit per broker.
fn state(cluster: &TestCluster) -> String {
    cluster.check();
    let it = cluster.partition("t", 0);
    let [replicas, adding, removing, isr, elr] =
        [&it.replicas, &it.adding_replicas, &it.removing_replicas, &it.isr, &it.elr]
            .map(|ids| ids.iter().map(BrokerId::to_string).collect::<String>());
    let leader = it.leader.map_or_else(|| "none".to_owned(), |id| id.to_string());
    format!("{replicas} +{adding} -{removing}, {leader}, {isr}/{elr}")
}

fn leader_epoch(cluster: &TestCluster) -> i32 {
    cluster.partition("t", 0).leader_epoch.0
}

fn elect_unclean(cluster: &mut TestCluster) {
    let request = ElectLeadersRequest {
        election_type: ELECTION_UNCLEAN,
        topic_partitions: None,
        ..Default::default()
    };
    cluster.decide(|image, context| {
        image.elect_leaders(&request, &Default::default(), context.settings)
    });
}

#[test]
fn completes_when_all_adding_replicas_are_in_the_isr() {
    let mut cluster = moving(&[1, 2, 3], &[4, 5, 3], "2");
    assert_eq!(state(&cluster), "45312 +45 -12, 1, 123/");
    assert_eq!(cluster.partition("t", 0).directory(BrokerId(4)), Some(directory(4, 1)));
    cluster.propose_isr("t", &[1, 2, 3, 5]);
    assert_eq!((state(&cluster).as_str(), leader_epoch(&cluster)), ("45312 +45 -12, 1, 1235/", 0));
    let result = cluster.propose_isr("t", &[1, 2, 3, 4, 5]);
    assert_eq!(result.error_code, ErrorCode::NewLeaderElected);
    assert_eq!((state(&cluster).as_str(), leader_epoch(&cluster)), ("453 + -, 4, 345/", 1));
}

#[test]
fn removing_a_follower_bumps_the_leader_epoch() {
    let cluster = moving(&[1, 2, 3], &[2, 1], "2");
    assert_eq!((state(&cluster).as_str(), leader_epoch(&cluster)), ("21 + -, 1, 12/", 1));
}

#[test]
fn reordering_changes_only_the_preferred_leader() {
    let mut cluster = moving(&[1, 2, 3], &[3, 1, 2], "2");
    assert_eq!((state(&cluster).as_str(), leader_epoch(&cluster)), ("312 + -, 1, 123/", 0));
    let before = cluster.image.clone();
    cluster.reassign("t", Some(&[3, 1, 2])).unwrap();
    assert_eq!(cluster.image, before);
}

/// The leader would otherwise ignore the completion, and keep the lower minimum ISR.
#[test]
fn response_to_a_staying_leader_precedes_the_completion() {
    let mut cluster = moving(&[1], &[1, 2], "2");
    let result = cluster.propose_isr("t", &[1, 2]);
    assert_eq!(state(&cluster), "12 + -, 1, 12/");
    assert!(result.partition_epoch < cluster.partition("t", 0).partition_epoch);
}

#[test]
fn minimum_isr_rises_only_at_completion() {
    let mut cluster = moving(&[1], &[1, 2, 3], "2");
    cluster.propose_isr("t", &[1, 2]);
    cluster.fence(2);
    assert_eq!(state(&cluster), "123 +23 -, 1, 1/", "1 commits alone, so 2 is not eligible");
    cluster.unfence(2);
    cluster.propose_isr("t", &[1, 2, 3]);
    cluster.fence(2);
    cluster.fence(3);
    assert_eq!(state(&cluster), "123 + -, 1, 1/3");
}

#[test]
fn completion_does_not_shrink_the_isr_of_the_original_replicas() {
    let mut cluster = cluster(&[1, 2, 3], "1");
    cluster.fence(2);
    cluster.reassign("t", Some(&[1, 2])).unwrap();
    assert_eq!(state(&cluster), "123 + -3, 1, 13/");
    cluster.unfence(2);
    cluster.propose_isr("t", &[1, 2, 3]);
    assert_eq!(state(&cluster), "12 + -, 1, 12/");
}

#[test]
fn completion_does_not_take_the_isr_below_the_minimum() {
    let mut cluster = moving(&[1, 2, 3], &[1, 2, 4], "2");
    cluster.propose_isr("t", &[1, 3]);
    cluster.fence(1);
    cluster.propose_isr("t", &[3, 4]);
    assert_eq!(state(&cluster), "1243 +4 -3, 3, 34/");
}

#[test]
fn dead_replica_is_replaced_while_another_is_down() {
    let mut cluster = cluster(&[1, 2, 3], "3");
    cluster.fence(2);
    cluster
        .decide(|image, context| image.unregister_broker(BrokerId(3), context.settings))
        .unwrap();
    cluster.reassign("t", Some(&[1, 2, 4])).unwrap();
    cluster.propose_isr("t", &[1, 4]);
    assert_eq!(state(&cluster), "124 + -, 1, 14/2");
}

#[test]
fn election_completes_a_reassignment() {
    let mut cluster = moving(&[1], &[2], "1");
    cluster.fence(1);
    assert_eq!(state(&cluster), "21 +2 -1, none, /1");
    elect_unclean(&mut cluster);
    assert_eq!(state(&cluster), "2 + -, 2, 2/");
}

#[test]
fn unclean_election_prefers_an_original_replica_to_an_empty_one() {
    let mut cluster = moving(&[1, 2], &[3, 4], "1");
    cluster.propose_isr("t", &[1]);
    cluster.fence(1);
    elect_unclean(&mut cluster);
    assert_eq!(state(&cluster), "3412 +34 -12, 2, 2/");
}

#[test]
fn cancellation_restores_the_original_order_and_leader() {
    let mut cluster = moving(&[1, 2, 3], &[4, 5, 3], "2");
    cluster.propose_isr("t", &[1, 2, 3, 4]);
    cluster.fence(1);
    assert_eq!(state(&cluster), "45312 +45 -12, 4, 234/");
    cluster.reassign("t", None).unwrap();
    assert_eq!(state(&cluster), "123 + -, 2, 23/");
    let again = cluster.reassign("t", None).unwrap_err();
    assert_eq!(again.error, ErrorCode::NoReassignmentInProgress);
}

#[test]
fn cancellation_is_refused_while_the_partition_relies_on_an_adding_replica() {
    let mut cluster = moving(&[1, 2], &[3, 4], "2");
    cluster.propose_isr("t", &[1, 3]);
    for fenced in [2, 1, 3] {
        cluster.fence(fenced);
        let refusal = cluster.reassign("t", None).unwrap_err();
        assert_eq!(refusal.error, ErrorCode::InvalidReplicaAssignment);
        assert!(refusal.message.contains("added replica(s) 3"), "{refusal:?}");
    }
    [1, 2].into_iter().for_each(|id| cluster.unfence(id));
    cluster.propose_isr("t", &[1, 2]);
    cluster.reassign("t", None).unwrap();
    assert_eq!(state(&cluster), "12 + -, 1, 12/");
}

#[test]
fn cancellation_keeps_the_last_known_leader() {
    let mut cluster = moving(&[1], &[2, 3], "1");
    cluster.propose_isr("t", &[1, 2]);
    cluster.fence(1);
    cluster.register(2, BrokerEpoch(-1)).unwrap();
    assert_eq!(state(&cluster), "231 +23 -1, none, /");
    assert!(cluster.reassign("t", None).is_err());
}

#[test]
fn offline_partition_can_be_cancelled() {
    let mut cluster = moving(&[1], &[2], "1");
    cluster.fence(1);
    cluster.reassign("t", None).unwrap();
    assert_eq!(state(&cluster), "1 + -, none, /1");
}

#[test]
fn new_target_drops_an_unfinished_replica_and_keeps_one_in_sync() {
    let mut cluster = moving(&[1, 2], &[3, 4], "2");
    cluster.propose_isr("t", &[1, 2, 3]);
    cluster.reassign("t", Some(&[5, 2])).unwrap();
    assert_eq!((state(&cluster).as_str(), leader_epoch(&cluster)), ("5231 +53 -31, 1, 123/", 1));
    cluster.reassign("t", Some(&[1, 2])).unwrap();
    assert_eq!(state(&cluster), "12 + -, 1, 12/");
}

#[test]
fn return_to_the_original_replicas_waits_like_a_cancellation() {
    let mut cluster = moving(&[1, 2], &[3, 4], "2");
    cluster.propose_isr("t", &[1, 3]);
    cluster.fence(3);
    cluster.reassign("t", Some(&[1, 2])).unwrap();
    assert_eq!(state(&cluster), "123 +3 -3, 1, 1/3");
    cluster.propose_isr("t", &[1, 2]);
    assert_eq!(state(&cluster), "12 + -, 1, 12/");
}

/// The first replaced disk is reported while the partition still has a leader.
#[test]
fn replica_with_records_is_elected_before_two_emptied_ones() {
    let mut cluster = cluster(&[1, 2, 3], "2");
    cluster.register(3, BrokerEpoch(-1)).unwrap();
    let topic_id = cluster.image.topics().get("t").unwrap().id;
    for id in [2, 1] {
        let log_dirs = vec![directory(id, 2)];
        let request = BrokerRegistrationRequest { log_dirs, ..cluster.registration(id) };
        cluster.decide(|image, context| image.register_broker(&request, false, context));
        let dirs = BTreeMap::from([((topic_id, PartitionIndex(0)), directory(id, 2))]);
        let (broker, epoch) = (BrokerId(id), cluster.epoch(id));
        let assigned = cluster.decide(|image, context| {
            image.assign_directories(broker, epoch, &dirs, context.settings)
        });
        assigned.unwrap();
        cluster.unfence(id);
    }
    assert_eq!(cluster.partition("t", 0).last_known_elr, brokers(&[3, 2, 1]));
    assert_eq!(state(&cluster), "123 + -, none, /");
    cluster.unfence(3);
    cluster.elect_uncleanly();
    cluster.propose_isr("t", &[3, 2]);
    assert_eq!(state(&cluster), "123 + -, 3, 32/");
    assert_eq!(cluster.partition("t", 0).empty_replicas, brokers(&[1]));
}
