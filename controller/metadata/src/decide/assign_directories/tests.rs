use super::*;
use crate::test_cluster::{TestCluster, brokers, directory};

/// One broker with two directories, and topic `t` with a partition in each.
fn cluster() -> (TestCluster, TopicId) {
    let mut cluster = TestCluster::empty();
    register(&mut cluster, vec![directory(1, 1), directory(1, 2)], BrokerEpoch(-1));
    let topic = cluster.create_on("t", &[&[1], &[1]]);
    assert_eq!(cluster.partition("t", 0).directories, [DirectoryId::ZERO]);
    let responses = assign(&mut cluster, topic, &[(0, 1), (1, 2)]);
    assert_eq!(responses, Ok(vec![ErrorCode::None, ErrorCode::None]));
    (cluster, topic)
}

fn register(cluster: &mut TestCluster, log_dirs: Vec<DirectoryId>, previous: BrokerEpoch) {
    let mut request = cluster.registration(1);
    request.log_dirs = log_dirs;
    request.previous_broker_epoch = previous;
    cluster.decide(|image, context| image.register_broker(&request, false, context));
    cluster.unfence(1);
}

/// Assigns partitions to numbered directories.
fn assign(
    cluster: &mut TestCluster,
    topic: TopicId,
    assignments: &[(i32, u8)],
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let assignment =
        |(index, number): &(i32, u8)| ((topic, PartitionIndex(*index)), directory(1, *number));
    let assignments = assignments.iter().map(assignment).collect();
    let epoch = cluster.epoch(1);
    cluster.decide(|image, context| {
        image.assign_directories(BrokerId(1), epoch, &assignments, context.settings)
    })
}

#[test]
fn failed_directory_takes_only_its_partitions_offline() {
    let (mut cluster, _) = cluster();
    let lost = vec![directory(1, 2)];
    let response = cluster.heartbeat(1, |request| request.offline_log_dirs = lost.clone());
    assert!(!response.is_fenced);
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
    assert_eq!(cluster.partition("t", 1).leader, None);
    cluster.check();
    // Reporting the same failure again changes nothing.
    let before = cluster.image.clone();
    cluster.heartbeat(1, |request| request.offline_log_dirs = lost);
    assert_eq!(cluster.image, before);
}

#[test]
fn directory_restored_by_a_restart_brings_its_partitions_online() {
    let (mut cluster, _) = cluster();
    cluster.heartbeat(1, |request| request.offline_log_dirs = vec![directory(1, 2)]);
    let previous = cluster.epoch(1);
    register(&mut cluster, vec![directory(1, 1), directory(1, 2)], previous);
    assert_eq!(cluster.partition("t", 1).leader, Some(BrokerId(1)));
    cluster.check();
}

#[test]
fn replica_on_a_replaced_disk_leads_only_as_last_known_leader() {
    let (mut cluster, topic) = cluster();
    let previous = cluster.epoch(1);
    register(&mut cluster, vec![directory(1, 1), directory(1, 3)], previous);
    let partition = cluster.partition("t", 1);
    assert_eq!((partition.leader, &partition.elr), (None, &vec![]));
    assert_eq!(partition.last_known_elr, [BrokerId(1)]);
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
    cluster.check();
    assert_eq!(assign(&mut cluster, topic, &[(1, 3)]), Ok(vec![ErrorCode::None]));
    let partition = cluster.partition("t", 1);
    assert_eq!(partition.leader, Some(BrokerId(1)));
    assert_eq!(partition.leader_recovery_state, crate::LeaderRecoveryState::Recovering);
    cluster.check();
}

#[test]
fn last_leader_on_a_replaced_disk_yields_to_replicas_with_a_log() {
    let (mut cluster, _) = cluster();
    cluster.join(2);
    let topic = cluster.create_on("shared", &[&[1, 2]]);
    assign(&mut cluster, topic, &[(0, 2)]).unwrap();
    cluster.fence(2);
    let previous = cluster.epoch(1);
    register(&mut cluster, vec![directory(1, 1), directory(1, 3)], previous);
    assert_eq!(cluster.partition("shared", 0).last_known_elr, [BrokerId(1)]);
    // Broker 2 would truncate its whole log if the empty replica became leader.
    assign(&mut cluster, topic, &[(0, 3)]).unwrap();
    let partition = cluster.partition("shared", 0);
    assert_eq!((partition.leader, &partition.last_known_elr), (None, &brokers(&[2, 1])));
    cluster.unfence(2);
    cluster.elect_uncleanly();
    assert_eq!(cluster.partition("shared", 0).leader, Some(BrokerId(2)));
    cluster.check();
}

#[test]
fn recreated_lost_replica_yields_to_replicas_with_a_log() {
    let (mut cluster, _) = cluster();
    cluster.join(2);
    let topic = cluster.create_on("shared", &[&[1, 2]]);
    assign(&mut cluster, topic, &[(0, 2)]).unwrap();
    cluster.fence(2);
    for (assignment, successors) in [
        (DirectoryId::LOST, brokers(&[1])),
        (DirectoryId::ZERO, brokers(&[2, 1])),
        (directory(1, 1), brokers(&[2, 1])),
    ] {
        let (epoch, key) = (cluster.epoch(1), (topic, PartitionIndex(0)));
        let responses = cluster.decide(|image, context| {
            let assignments = BTreeMap::from([(key, assignment)]);
            image.assign_directories(BrokerId(1), epoch, &assignments, context.settings)
        });
        assert_eq!(responses, Ok(vec![ErrorCode::None]));
        let partition = cluster.partition("shared", 0);
        assert_eq!((partition.leader, &partition.last_known_elr), (None, &successors));
    }
    cluster.unfence(2);
    cluster.elect_uncleanly();
    assert_eq!(cluster.partition("shared", 0).leader, Some(BrokerId(2)));
    cluster.check();
}

#[test]
fn replica_assigned_while_fenced_leads_after_unfencing() {
    let (mut cluster, topic) = cluster();
    let mut request = cluster.registration(1);
    request.log_dirs = vec![directory(1, 3)];
    cluster.decide(|image, context| image.register_broker(&request, false, context));
    assert_eq!(assign(&mut cluster, topic, &[(0, 3)]), Ok(vec![ErrorCode::None]));
    assert_eq!(cluster.partition("t", 0).leader, None);
    cluster.unfence(1);
    assert_eq!(cluster.partition("t", 0).leader, Some(BrokerId(1)));
    assert_eq!(cluster.partition("t", 1).leader, None);
    cluster.check();
}

#[test]
fn assignment_to_a_failed_directory_takes_the_replica_offline() {
    let (mut cluster, _) = cluster();
    cluster.join(2);
    let topic = cluster.create_on("new", &[&[1, 2], &[1, 2]]);
    cluster.heartbeat(1, |request| request.offline_log_dirs = vec![directory(1, 2)]);
    assert_eq!(cluster.partition("new", 1).leader, Some(BrokerId(1)));
    assign(&mut cluster, topic, &[(0, 1), (1, 2)]).unwrap();
    assert_eq!(cluster.partition("new", 0).leader, Some(BrokerId(1)));
    let partition = cluster.partition("new", 1);
    assert_eq!((partition.leader, &partition.isr), (Some(BrokerId(2)), &vec![BrokerId(2)]));
    cluster.check();
}

#[test]
fn unchanged_assignment_writes_no_records() {
    let (mut cluster, topic) = cluster();
    let before = cluster.image.clone();
    assert_eq!(assign(&mut cluster, topic, &[(0, 1)]), Ok(vec![ErrorCode::None]));
    assert_eq!(cluster.image, before);
}

#[test]
fn unknown_replicas_are_rejected_individually() {
    let (mut cluster, topic) = cluster();
    assert_eq!(
        assign(&mut cluster, topic, &[(0, 2), (9, 1)]),
        Ok(vec![ErrorCode::None, ErrorCode::UnknownTopicOrPartition])
    );
    let unknown = protocol::Uuid([9; 16]);
    assert_eq!(assign(&mut cluster, unknown, &[(0, 1)]), Ok(vec![ErrorCode::UnknownTopicId]));
    cluster.join(2);
    let other = cluster.create_on("other", &[&[2]]);
    assert_eq!(assign(&mut cluster, other, &[(0, 1)]), Ok(vec![ErrorCode::NotLeaderOrFollower]));
}

#[test]
fn stale_broker_epoch_is_rejected() {
    let (cluster, _) = cluster();
    let (stale, nothing) = (BrokerEpoch(77), BTreeMap::new());
    let settings = &cluster.settings;
    let decision = cluster.image.assign_directories(BrokerId(1), stale, &nothing, settings);
    assert_eq!(decision.response, Err(ErrorCode::StaleBrokerEpoch));
}

#[test]
fn replica_whose_directory_is_lost_is_no_successor() {
    let mut cluster = TestCluster::with_brokers(2);
    let topic = cluster.create_on("t", &[&[1, 2]]);
    assert!(cluster.image.has_successor(cluster.partition("t", 0)));

    let lost = BTreeMap::from([((topic, PartitionIndex(0)), DirectoryId::LOST)]);
    let epoch = cluster.epoch(1);
    let responses = cluster.decide(|image, context| {
        image.assign_directories(BrokerId(1), epoch, &lost, context.settings)
    });
    assert_eq!(responses, Ok(vec![ErrorCode::None]));

    let partition = cluster.partition("t", 0);
    assert_eq!(partition.leader, Some(BrokerId(2)));
    assert!(!cluster.image.has_successor(partition));
}
